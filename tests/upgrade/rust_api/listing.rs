//! Lists everything in a crate that another crate's code can depend on.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::punctuated::Punctuated;
use syn::visit_mut::{self, VisitMut};
use syn::{
    Attribute, Fields, FnArg, Generics, ImplItem, Item, ItemImpl, ItemMacro, Path, PathSegment,
    Signature, Token, TraitItem, Type,
};

use super::sources::{Name, Sources, child, declaration, is_public, is_test};

/// The items by their public path, such as `crate::rest::Topic::name`.
pub(crate) type Listing = BTreeMap<String, Entry>;

#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) signature: String,
    pub(crate) kind: Kind,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Adding it breaks nothing.
    Free,
    /// A type without `#[non_exhaustive]`, and where it is defined.
    Exhaustive(Name),
    /// A field, variant or method that the users of its parent, which has this path, must name.
    Required(String),
}

pub(crate) fn list(sources: &Sources) -> anyhow::Result<Listing> {
    let exports = sources.exports();
    let mut lister = Lister {
        sources,
        paths: BTreeMap::new(),
        module: &[],
        listing: Listing::new(),
    };
    for (path, definition) in exports {
        // Covers modules, the types that macros generate, and re-exports from other crates.
        lister.add(&path.join("::"), &"", Kind::Free);
        lister.paths.entry(definition).or_default().push(path);
    }
    let items = || {
        let modules = sources.modules.iter();
        modules.flat_map(|(name, module)| module.items.iter().map(move |item| (name, item)))
    };
    // A public type in a private module can still be reached through a field or a function.
    for (module, item) in items() {
        if let Some((name, true)) = declaration(item) {
            let definition = child(module, &name);
            let paths = lister.paths.entry(definition.clone());
            paths.or_insert_with(|| vec![definition]);
        }
    }
    for (module, item) in items() {
        lister.module = module;
        lister.item(item)?;
    }
    Ok(lister.listing)
}

struct Lister<'a> {
    sources: &'a Sources,
    /// The public paths of each definition.
    paths: BTreeMap<Name, Vec<Name>>,
    module: &'a [String],
    listing: Listing,
}

impl Lister<'_> {
    fn add(&mut self, path: &str, signature: &dyn ToString, kind: Kind) {
        let signature = signature.to_string();
        let entry = Entry { signature, kind };
        self.listing.insert(path.to_owned(), entry);
    }

    fn paths_of(&self, definition: &Name) -> Vec<String> {
        let paths = self.paths.get(definition).into_iter().flatten();
        paths.map(|path| path.join("::")).collect()
    }

    fn item(&mut self, item: &Item) -> anyhow::Result<()> {
        let mut resolved = item.clone();
        self.visit_item_mut(&mut resolved);
        match (item, &resolved) {
            (Item::Impl(written), Item::Impl(item)) => self.implementation(&written.self_ty, item),
            (Item::Macro(item), _) => self.macro_item(item),
            _ => {}
        }
        if let Some((name, true)) = declaration(item) {
            let definition = child(self.module, &name);
            for path in self.paths_of(&definition) {
                self.definition(&path, &definition, &resolved)?;
            }
        }
        Ok(())
    }

    fn definition(&mut self, path: &str, definition: &Name, item: &Item) -> anyhow::Result<()> {
        let kind = |attributes| {
            if has_non_exhaustive(attributes) {
                Kind::Free
            } else {
                Kind::Exhaustive(definition.clone())
            }
        };
        match item {
            Item::Struct(item) => {
                let is_private = item.fields.iter().any(|field| !is_public(&field.vis));
                let is_open = is_private || has_non_exhaustive(&item.attrs);
                let shape = self.fields(path, &item.fields, is_open, false);
                let signature = format!("struct {} {shape}", bounds(&item.generics));
                self.add(path, &signature, kind(&item.attrs));
                self.derives(path, &item.attrs)?;
            }
            Item::Enum(item) => {
                let is_open = has_non_exhaustive(&item.attrs);
                for variant in &item.variants {
                    let own = format!("{path}::{}", variant.ident);
                    let has_open_fields = has_non_exhaustive(&variant.attrs);
                    let shape = self.fields(&own, &variant.fields, has_open_fields, true);
                    self.add(&own, &shape, member(path, is_open));
                }
                let shape = if is_open { "{ .. }" } else { "{ }" };
                let signature = format!("enum {} {shape}", bounds(&item.generics));
                self.add(path, &signature, kind(&item.attrs));
                self.derives(path, &item.attrs)?;
            }
            Item::Trait(item) => {
                let (generics, supertraits) = (bounds(&item.generics), &item.supertraits);
                self.add(path, &quote!(trait #generics: #supertraits), Kind::Free);
                for item in &item.items {
                    self.trait_item(path, item);
                }
            }
            Item::Fn(item) => self.function(path, &item.sig, Kind::Free),
            Item::Const(item) => self.add(path, &item.ty.to_token_stream(), Kind::Free),
            Item::Static(item) => self.add(path, &item.ty.to_token_stream(), Kind::Free),
            Item::Type(item) => {
                let (generics, target) = (bounds(&item.generics), &item.ty);
                self.add(path, &quote!(type #generics = #target), Kind::Free);
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds the public fields, and returns the shape of a pattern that matches them.
    fn fields(
        &mut self,
        path: &str,
        fields: &Fields,
        is_open: bool,
        in_enum: bool,
    ) -> &'static str {
        for (at, field) in fields.iter().enumerate() {
            if in_enum || is_public(&field.vis) {
                let name = field.ident.as_ref();
                let name = name.map_or_else(|| at.to_string(), ToString::to_string);
                let (own, signature) = (format!("{path}.{name}"), field.ty.to_token_stream());
                self.add(&own, &signature, member(path, is_open));
            }
        }
        match fields {
            _ if is_open => "{ .. }",
            Fields::Named(_) => "{ }",
            Fields::Unnamed(_) => "( )",
            Fields::Unit => ";",
        }
    }

    fn trait_item(&mut self, path: &str, item: &TraitItem) {
        if let TraitItem::Fn(item) = item {
            let own = format!("{path}::{}", item.sig.ident);
            self.function(&own, &item.sig, member(path, item.default.is_some()));
            if item.default.is_some() {
                self.add(&format!("{own} (default)"), &"", Kind::Free);
            }
        } else if let TraitItem::Type(item) = item {
            let (own, bounds) = (format!("{path}::{}", item.ident), &item.bounds);
            self.add(&own, &quote!(type: #bounds), member(path, false));
        } else if let TraitItem::Const(item) = item {
            let (own, kind) = (format!("{path}::{}", item.ident), member(path, false));
            self.add(&own, &item.ty.to_token_stream(), kind);
        }
    }

    /// Parameter names do not matter to callers, and neither does a function becoming `const`.
    fn function(&mut self, path: &str, signature: &Signature, kind: Kind) {
        let inputs = signature.inputs.iter().map(|input| match input {
            FnArg::Typed(input) => input.ty.to_token_stream(),
            FnArg::Receiver(input) => {
                let mut input = input.clone();
                input.mutability = None;
                input.to_token_stream()
            }
        });
        let (is_async, output) = (&signature.asyncness, &signature.output);
        let generics = bounds(&signature.generics);
        let text = quote!(#is_async fn #generics (#(#inputs),*) #output);
        self.add(path, &text, kind);
        if signature.constness.is_some() {
            self.add(&format!("{path} (const)"), &"", Kind::Free);
        }
    }

    fn derives(&mut self, path: &str, attributes: &[Attribute]) -> anyhow::Result<()> {
        for attribute in attributes.iter().filter(|it| it.path().is_ident("derive")) {
            let names = attribute.parse_args_with(Punctuated::<Path, Token![,]>::parse_terminated);
            for name in &names? {
                self.add(&implements(path, name), &"", Kind::Free);
            }
        }
        Ok(())
    }

    fn implementation(&mut self, written: &Type, item: &ItemImpl) {
        let (Type::Path(written), false) = (written, is_test(&item.attrs)) else {
            return;
        };
        let definition = self.sources.resolve(self.module, &segments(&written.path));
        let mut paths = self.paths_of(&definition);
        if definition[0] != "crate" && item.trait_.is_some() {
            paths.push(item.self_ty.to_token_stream().to_string());
        }
        for path in paths {
            if let Some((name, _)) = &item.trait_ {
                self.add(&implements(&path, name), &"", Kind::Free);
            }
            for item in &item.items {
                match item {
                    ImplItem::Fn(item) if is_public(&item.vis) && !is_test(&item.attrs) => {
                        let own = format!("{path}::{}", item.sig.ident);
                        self.function(&own, &item.sig, Kind::Free);
                    }
                    ImplItem::Const(item) if is_public(&item.vis) => {
                        let own = format!("{path}::{}", item.ident);
                        self.add(&own, &item.ty.to_token_stream(), Kind::Free);
                    }
                    _ => {}
                }
            }
        }
    }

    /// Macros are not expanded. Ours generate an exhaustive enum from a table, so a definition is
    /// listed by its public declarations, and an invocation by its capitalised names.
    fn macro_item(&mut self, item: &ItemMacro) {
        let (module, mut words) = (self.module.join("::"), Vec::new());
        flatten(item.mac.tokens.clone(), &mut words);
        if let Some(name) = &item.ident {
            let starts = (0..words.len()).filter(|at| ["pub", "derive"].contains(&&*words[*at]));
            for at in starts {
                let words = words[at..].iter().map(String::as_str);
                let head: Vec<_> = words.take_while(|it| !["{", "="].contains(it)).collect();
                let own = format!("{module}::{name}!: {}", head.join(" "));
                self.add(&own, &"", Kind::Free);
            }
            return;
        }
        let path = format!("{module}::{}!", item.mac.path.to_token_stream());
        self.add(&path, &"", Kind::Free);
        let is_variant = |word: &&String| {
            word.starts_with(char::is_uppercase) && word.contains(char::is_lowercase)
        };
        for word in words.iter().filter(is_variant) {
            self.add(&format!("{path}::{word}"), &"", member(&path, false));
        }
    }
}

/// Spells each type in one way, however it was imported. One of the crate's own types keeps only
/// its name, so that it can move between private modules.
impl VisitMut for Lister<'_> {
    fn visit_attribute_mut(&mut self, _: &mut Attribute) {}

    fn visit_block_mut(&mut self, _: &mut syn::Block) {}

    fn visit_path_mut(&mut self, path: &mut Path) {
        visit_mut::visit_path_mut(self, path);
        let mut name = self.sources.resolve(self.module, &segments(path));
        if name[0] == "crate" {
            name.drain(..name.len() - 1);
        }
        let arguments = path.segments.last().map(|it| it.arguments.clone());
        let segment = |name: &String| PathSegment::from(format_ident!("{name}"));
        path.leading_colon = None;
        path.segments = name.iter().map(segment).collect();
        if let (Some(last), Some(arguments)) = (path.segments.last_mut(), arguments) {
            last.arguments = arguments;
        }
    }
}

fn member(parent: &str, is_optional: bool) -> Kind {
    if is_optional {
        Kind::Free
    } else {
        Kind::Required(parent.to_owned())
    }
}

/// Uses only the trait's name, so that a derived and a written implementation are the same.
fn implements(path: &str, name: &Path) -> String {
    format!("{path}: {}", name.segments.last().to_token_stream())
}

fn has_non_exhaustive(attributes: &[Attribute]) -> bool {
    let mut paths = attributes.iter().map(Attribute::path);
    paths.any(|path| path.is_ident("non_exhaustive"))
}

fn bounds(generics: &Generics) -> TokenStream {
    let clause = &generics.where_clause;
    quote!(#generics #clause)
}

fn segments(path: &Path) -> Name {
    let segments = path.segments.iter();
    segments.map(|it| it.ident.to_string()).collect()
}

/// Collects the names and punctuation, and a `{` for each block.
fn flatten(tokens: TokenStream, words: &mut Vec<String>) {
    for token in tokens {
        match token {
            TokenTree::Group(group) => {
                words.extend((group.delimiter() == Delimiter::Brace).then(|| "{".to_owned()));
                flatten(group.stream(), words);
            }
            TokenTree::Literal(_) => {}
            other => words.push(other.to_string()),
        }
    }
}
