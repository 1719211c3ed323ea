//! Parses a crate into its modules, and resolves names as far as that is possible without compiling.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, bail};
use quote::ToTokens as _;
use syn::{Attribute, Item, LitStr, UseTree, Visibility};

/// The segments of a path. Within the crate, the first one is `crate`.
pub(crate) type Name = Vec<String>;

#[derive(Default)]
pub(crate) struct Module {
    pub(crate) items: Vec<Item>,
    /// What each name that the module defines or imports refers to, and whether it is public.
    names: BTreeMap<String, (Name, bool)>,
}

#[derive(Default)]
pub(crate) struct Sources {
    pub(crate) modules: BTreeMap<Name, Module>,
}

impl Sources {
    /// Reads the crate whose `lib.rs` is in `directory`.
    pub(crate) fn read(directory: &Path) -> anyhow::Result<Self> {
        let (mut sources, file) = (Self::default(), directory.join("lib.rs"));
        sources.add(&["crate".to_owned()], parse(&file)?, &file, directory)?;
        Ok(sources)
    }

    /// Adds items from `file` to a module whose submodules are in `directory`.
    fn add(
        &mut self,
        module: &[String],
        items: Vec<Item>,
        file: &Path,
        directory: &Path,
    ) -> anyhow::Result<()> {
        for item in items {
            let own = self.modules.entry(module.to_vec()).or_default();
            if let Some((name, is_public)) = declaration(&item) {
                let target = child(module, &name);
                own.names.insert(name, (target, is_public));
            }
            match item {
                Item::Mod(item) if is_test(&item.attrs) => {}
                Item::Mod(item) => {
                    let name = item.ident.to_string();
                    let (inner, below) = (child(module, &name), directory.join(&name));
                    if let Some((_, items)) = item.content {
                        self.add(&inner, items, file, &below)?;
                    } else {
                        let file = Some(below.with_extension("rs")).filter(|it| it.is_file());
                        let file = file.unwrap_or_else(|| below.join("mod.rs"));
                        self.add(&inner, parse(&file)?, &file, &below)?;
                    }
                }
                Item::Macro(item) if item.mac.path.is_ident("include") => {
                    let file = file.with_file_name(item.mac.parse_body::<LitStr>()?.value());
                    self.add(module, parse(&file)?, &file, directory)?;
                }
                Item::Use(item) => own.import(&item.tree, &[], is_public(&item.vis))?,
                item => own.items.push(item),
            }
        }
        Ok(())
    }

    /// Follows imports to the definition of a path that is written in `module`. A name that the
    /// module neither defines nor imports, such as `String`, is returned as it is.
    pub(crate) fn resolve(&self, module: &[String], path: &[String]) -> Name {
        let mut found = module.to_vec();
        for (at, segment) in path.iter().enumerate() {
            let names = self.modules.get(&found).map(|module| &module.names);
            let target = names.and_then(|names| names.get(segment));
            found = match (segment.as_str(), target) {
                ("crate", _) => vec![segment.clone()],
                ("self", _) => found,
                ("super", _) => found[..found.len() - 1].to_vec(),
                // `use name;` imports another crate.
                (_, Some((target, _))) if target[0] == *segment => target.clone(),
                (_, Some((target, _))) if *target != child(&found, segment) => {
                    self.resolve(&found, target)
                }
                (_, None) if at == 0 => vec![segment.clone()],
                _ => child(&found, segment),
            };
        }
        found
    }

    /// Returns the definition that each public path leads to.
    pub(crate) fn exports(&self) -> BTreeMap<Name, Name> {
        let root = vec!["crate".to_owned()];
        let (mut exports, mut pending) = (BTreeMap::new(), vec![(root.clone(), root)]);
        while let Some((path, definition)) = pending.pop() {
            let names = self.modules.get(&definition).map(|module| &module.names);
            for (name, _) in names.into_iter().flatten().filter(|(_, it)| it.1) {
                let target = self.resolve(&definition, std::slice::from_ref(name));
                pending.push((child(&path, name), target));
            }
            exports.insert(path, definition);
        }
        exports
    }
}

impl Module {
    fn import(&mut self, tree: &UseTree, prefix: &[String], is_public: bool) -> anyhow::Result<()> {
        let (source, name) = match tree {
            UseTree::Path(path) => {
                let prefix = child(prefix, &path.ident.to_string());
                return self.import(&path.tree, &prefix, is_public);
            }
            UseTree::Group(group) => {
                let mut trees = group.items.iter();
                return trees.try_for_each(|tree| self.import(tree, prefix, is_public));
            }
            UseTree::Glob(_) if is_public => bail!("list the names in `pub use {prefix:?}::*`"),
            UseTree::Glob(_) => return Ok(()),
            UseTree::Name(name) => (&name.ident, None),
            UseTree::Rename(rename) => (&rename.ident, Some(rename.rename.to_string())),
        };
        let mut target = prefix.to_vec();
        target.extend((source != "self").then(|| source.to_string()));
        let name = name.or_else(|| target.last().cloned()).unwrap_or_default();
        self.names.insert(name, (target, is_public));
        Ok(())
    }
}

/// Returns the name that an item defines, and whether it is public.
pub(crate) fn declaration(item: &Item) -> Option<(String, bool)> {
    let (name, visibility) = match item {
        Item::Const(item) => (&item.ident, &item.vis),
        Item::Enum(item) => (&item.ident, &item.vis),
        Item::Fn(item) => (&item.sig.ident, &item.vis),
        Item::Mod(item) => (&item.ident, &item.vis),
        Item::Static(item) => (&item.ident, &item.vis),
        Item::Struct(item) => (&item.ident, &item.vis),
        Item::Trait(item) => (&item.ident, &item.vis),
        Item::Type(item) => (&item.ident, &item.vis),
        _ => return None,
    };
    Some((name.to_string(), is_public(visibility)))
}

pub(crate) fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

pub(crate) fn is_test(attributes: &[Attribute]) -> bool {
    let text = |attribute: &Attribute| attribute.meta.to_token_stream().to_string();
    attributes.iter().any(|it| text(it) == "cfg (test)")
}

pub(crate) fn child(parent: &[String], name: &str) -> Name {
    [parent, &[name.to_owned()]].concat()
}

fn parse(file: &Path) -> anyhow::Result<Vec<Item>> {
    let parsed = || anyhow::Ok(syn::parse_file(&std::fs::read_to_string(file)?)?.items);
    parsed().with_context(|| format!("failed to parse {}", file.display()))
}
