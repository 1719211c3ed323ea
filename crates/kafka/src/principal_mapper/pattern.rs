//! Java's regular expressions, on the parser and the engine of the `regex` project.
//!
//! The two dialects look alike but differ in meaning: Java's `\w` and `(?i)` know only ASCII, for
//! example. Each node of the syntax tree is therefore given Java's meaning here, or rejected.

use std::ops::Range;

use regex_automata::nfa::thompson::pikevm::PikeVM;
use regex_automata::nfa::thompson::{Compiler, Config};
use regex_automata::util::captures::Captures;
use regex_automata::{Anchored, Input};
use regex_syntax::ast::{
    self, AssertionKind, Ast, ClassPerlKind, ClassSet, ClassSetItem, Flag, FlagsItemKind,
    GroupKind, HexLiteralKind, LiteralKind, RepetitionKind, RepetitionRange, SpecialLiteralKind,
};
use regex_syntax::hir::{self, Class, ClassUnicode, ClassUnicodeRange, Hir, Look};

use super::{LINE_BREAKS, SPACES};

const COMPILED_BYTES_MAX: usize = 1 << 20;
/// A capture group of our own. Java's groups are numbered after it.
const BARRIER: u32 = 1;

#[derive(Clone, Debug)]
pub(super) struct Pattern {
    search: PikeVM,
    /// Matches only up to the end of the text.
    whole: PikeVM,
    /// The capture groups, from number 1.
    pub(super) groups: Vec<Group>,
}

#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) name: Option<String>,
    /// Java may keep what such a group captured in a repetition that it has backtracked from.
    pub(super) is_repeated: bool,
}

pub(super) struct Match<'a> {
    pub(super) range: Range<usize>,
    text: &'a str,
    captures: Captures,
}

struct Translator<'a> {
    text: &'a str,
    mode: Mode,
    groups: Vec<Group>,
}

/// The flags `i` and `s`.
#[derive(Clone, Copy, Default)]
struct Mode {
    ignores_case: bool,
    dot_matches_all: bool,
}

impl Pattern {
    pub(super) fn new(text: &str) -> Result<Self, String> {
        let mut translator = Translator {
            text,
            mode: Mode::default(),
            groups: Vec::new(),
        };
        let tree = ast::parse::Parser::new().parse(text).map_err(|error| {
            let (part, cause) = (translator.quote(error.span()), error.kind());
            let hint = match cause {
                ast::ErrorKind::ClassRangeLiteral => r"; write a hyphen as `\-`",
                _ => "",
            };
            format!("the pattern is invalid or not supported at `{part}`: {cause}{hint}")
        })?;
        let translated = translator.translate(&tree)?;
        Ok(Self {
            search: compile(&translated)?,
            whole: compile(&Hir::concat(vec![translated, Hir::look(Look::End)]))?,
            groups: translator.groups,
        })
    }

    pub(super) fn matches_whole(&self, text: &str) -> bool {
        let input = Input::new(text).anchored(Anchored::Yes);
        self.whole.is_match(&mut self.whole.create_cache(), input)
    }

    /// Unlike the library's iterator, Java finds an empty match right after another match.
    pub(super) fn find_all<'a>(&'a self, text: &'a str) -> impl Iterator<Item = Match<'a>> {
        let (mut cache, mut from) = (self.search.create_cache(), Some(0));
        std::iter::from_fn(move || {
            let mut captures = self.search.create_captures();
            let input = Input::new(text).range(from?..);
            self.search.captures(&mut cache, input, &mut captures);
            let range = captures.get_match()?.range();
            from = if range.is_empty() {
                let next = text[range.end..].chars().next();
                next.map(|next| range.end + next.len_utf8())
            } else {
                Some(range.end)
            };
            Some(Match {
                range,
                text,
                captures,
            })
        })
    }
}

impl Match<'_> {
    /// Returns the text of a group, which is empty if the group took no part in the match.
    pub(super) fn group(&self, number: usize) -> &str {
        let index = match number {
            0 => 0,
            _ => number + BARRIER as usize,
        };
        let span = self.captures.get_group(index);
        span.map_or("", |span| &self.text[span.range()])
    }
}

impl Translator<'_> {
    fn translate(&mut self, tree: &Ast) -> Result<Hir, String> {
        Ok(match tree {
            Ast::Empty(_) => Hir::empty(),
            Ast::Flags(set) => self.set_flags(&set.flags).map(|()| Hir::empty())?,
            Ast::Literal(literal) => self.class(set_of(&[self.literal(literal)?]), false),
            Ast::Dot(_) if self.mode.dot_matches_all => self.class(set_of(&[]), true),
            Ast::Dot(_) => self.class(set_of(&LINE_BREAKS), true),
            Ast::Assertion(assertion) => match assertion.kind {
                AssertionKind::StartLine | AssertionKind::StartText => Hir::look(Look::Start),
                AssertionKind::EndLine | AssertionKind::EndText => Hir::look(Look::End),
                AssertionKind::WordBoundaryStartAngle => Hir::literal(*b"<"),
                AssertionKind::WordBoundaryEndAngle => Hir::literal(*b">"),
                _ => return Err(self.unsupported(tree.span(), "a word boundary")),
            },
            Ast::ClassUnicode(_) => return Err(self.unsupported(tree.span(), "a named class")),
            Ast::ClassPerl(class) => self.class(predefined(class), false),
            Ast::ClassBracketed(class) => self.bracketed(class)?,
            Ast::Repetition(repetition) => self.repetition(repetition)?,
            Ast::Group(group) => self.group(group)?,
            Ast::Concat(concat) => Hir::concat(self.translate_all(&concat.asts)?),
            Ast::Alternation(alternation) => {
                // The library would factor out a common prefix, as in `.*a|.*b`, which changes the
                // alternative that wins. It does not look inside a capture group.
                let branches = self.translate_all(&alternation.asts)?.into_iter();
                Hir::alternation(branches.map(|it| capture(BARRIER, it)).collect())
            }
        })
    }

    fn translate_all(&mut self, trees: &[Ast]) -> Result<Vec<Hir>, String> {
        trees.iter().map(|tree| self.translate(tree)).collect()
    }

    fn set_flags(&mut self, flags: &ast::Flags) -> Result<(), String> {
        let mut is_on = true;
        for item in &flags.items {
            match item.kind {
                FlagsItemKind::Negation => is_on = false,
                FlagsItemKind::Flag(Flag::CaseInsensitive) => self.mode.ignores_case = is_on,
                FlagsItemKind::Flag(Flag::DotMatchesNewLine) => self.mode.dot_matches_all = is_on,
                FlagsItemKind::Flag(_) => {
                    return Err(self.unsupported(&item.span, "a flag other than i and s"));
                }
            }
        }
        Ok(())
    }

    fn literal(&self, literal: &ast::Literal) -> Result<char, String> {
        match literal.kind {
            LiteralKind::Special(SpecialLiteralKind::VerticalTab)
            | LiteralKind::HexFixed(HexLiteralKind::UnicodeLong)
            | LiteralKind::HexBrace(HexLiteralKind::UnicodeShort | HexLiteralKind::UnicodeLong) => {
                Err(self.unsupported(&literal.span, "this escape"))
            }
            _ => Ok(literal.c),
        }
    }

    fn class(&self, mut set: ClassUnicode, is_negated: bool) -> Hir {
        if self.mode.ignores_case {
            for (lower, upper) in ('a'..='z').zip('A'..='Z') {
                let has = |it| set.iter().any(|r| (r.start()..=r.end()).contains(&it));
                if has(lower) || has(upper) {
                    set.union(&set_of(&[lower, upper]));
                }
            }
        }
        if is_negated {
            set.negate();
        }
        Hir::class(Class::Unicode(set))
    }

    fn bracketed(&self, class: &ast::ClassBracketed) -> Result<Hir, String> {
        let ClassSet::Item(item) = &class.kind else {
            return Err(self.unsupported(&class.span, "`&&`, `--` or `~~` in a class"));
        };
        // Java reads these as the start of a range, and the library as single characters.
        let starts = ["[--", "[^--", "[]-", "[^]-"];
        let text = self.quote(&class.span);
        if starts.iter().any(|start| text.starts_with(start)) {
            return Err(self.unsupported(&class.span, "a range from an unescaped `-` or `]`"));
        }
        Ok(self.class(self.class_item(item)?, class.negated))
    }

    fn class_item(&self, item: &ClassSetItem) -> Result<ClassUnicode, String> {
        match item {
            ClassSetItem::Literal(literal) => Ok(set_of(&[self.literal(literal)?])),
            ClassSetItem::Range(range) if self.quote(&range.end.span) != "[" => {
                let (start, end) = (self.literal(&range.start)?, self.literal(&range.end)?);
                Ok(ranges(&[(start, end)]))
            }
            ClassSetItem::Perl(class) => Ok(predefined(class)),
            ClassSetItem::Union(items) => {
                let mut set = ClassUnicode::empty();
                for item in &items.items {
                    set.union(&self.class_item(item)?);
                }
                Ok(set)
            }
            _ => Err(self.unsupported(item.span(), "a nested or named class")),
        }
    }

    fn repetition(&mut self, repetition: &ast::Repetition) -> Result<Hir, String> {
        let (span, operator) = (&repetition.span, &repetition.op);
        if matches!(*repetition.ast, Ast::Repetition(_)) {
            return Err(self.unsupported(span, "a possessive or double quantifier"));
        }
        if self.quote(&operator.span).contains(char::is_whitespace) {
            return Err(self.unsupported(span, "a space in a quantifier"));
        }
        let earlier_groups = self.groups.len();
        let sub = self.translate(&repetition.ast)?;
        if operator.kind != RepetitionKind::ZeroOrOne {
            // The engines leave such a loop at different points.
            if sub.properties().minimum_len().unwrap_or(0) == 0 {
                return Err(self.unsupported(span, "repeating what can be empty"));
            }
            for group in &mut self.groups[earlier_groups..] {
                group.is_repeated = true;
            }
        }
        let (min, max) = match operator.kind {
            RepetitionKind::ZeroOrOne => (0, Some(1)),
            RepetitionKind::ZeroOrMore => (0, None),
            RepetitionKind::OneOrMore => (1, None),
            RepetitionKind::Range(RepetitionRange::Exactly(count)) => (count, Some(count)),
            RepetitionKind::Range(RepetitionRange::AtLeast(min)) => (min, None),
            RepetitionKind::Range(RepetitionRange::Bounded(min, max)) => (min, Some(max)),
        };
        Ok(Hir::repetition(hir::Repetition {
            min,
            max,
            greedy: repetition.greedy,
            sub: Box::new(sub),
        }))
    }

    fn group(&mut self, group: &ast::Group) -> Result<Hir, String> {
        let outer = self.mode;
        let mut record = |name| {
            let is_repeated = false;
            self.groups.push(Group { name, is_repeated });
        };
        match &group.kind {
            GroupKind::CaptureIndex(_) => record(None),
            GroupKind::CaptureName {
                starts_with_p: false,
                name,
            } if name.name.chars().all(|it| it.is_ascii_alphanumeric()) => {
                record(Some(name.name.clone()));
            }
            GroupKind::CaptureName { .. } => {
                let what = "a group name other than `(?<name>`, with letters and digits,";
                return Err(self.unsupported(&group.span, what));
            }
            GroupKind::NonCapturing(flags) => self.set_flags(flags)?,
        }
        let sub = self.translate(&group.ast)?;
        self.mode = outer;
        Ok(match group.capture_index() {
            Some(number) => capture(BARRIER + number, sub),
            None => sub,
        })
    }

    fn quote(&self, span: &ast::Span) -> &str {
        let part = self.text.get(span.start.offset..span.end.offset);
        part.filter(|part| !part.is_empty()).unwrap_or(self.text)
    }

    fn unsupported(&self, span: &ast::Span, what: &str) -> String {
        format!("{what} is not supported: `{}`", self.quote(span))
    }
}

fn compile(translated: &Hir) -> Result<PikeVM, String> {
    let config = Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
    let compiled = Compiler::new().configure(config).build_from_hir(translated);
    compiled
        .and_then(PikeVM::new_from_nfa)
        .map_err(|error| format!("the pattern is too large: {error}"))
}

fn capture(index: u32, sub: Hir) -> Hir {
    Hir::capture(hir::Capture {
        index,
        name: None,
        sub: Box::new(sub),
    })
}

/// Returns `\d`, `\s`, `\w` or their negation.
fn predefined(class: &ast::ClassPerl) -> ClassUnicode {
    let mut set = match class.kind {
        ClassPerlKind::Digit => ranges(&[('0', '9')]),
        ClassPerlKind::Space => set_of(&SPACES),
        ClassPerlKind::Word => ranges(&[('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')]),
    };
    if class.negated {
        set.negate();
    }
    set
}

fn set_of(characters: &[char]) -> ClassUnicode {
    ClassUnicode::new(characters.iter().map(|it| ClassUnicodeRange::new(*it, *it)))
}

fn ranges(bounds: &[(char, char)]) -> ClassUnicode {
    ClassUnicode::new(bounds.iter().map(|it| ClassUnicodeRange::new(it.0, it.1)))
}
