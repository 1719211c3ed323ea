//! Compares `PrincipalMapper` with Kafka's `SslPrincipalMapper`, on usual and on random rules.
#![allow(clippy::print_stdout, reason = "test output reports the counts")]

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use dmq_ids::Rng;
use dmq_kafka::principal_mapper::{PrincipalMapper, Unmapped};

const RANDOM_RULES: usize = 5_000;
const SUBJECTS_PER_RULE: usize = 12;

/// Rules that must be supported.
const USUAL_RULES: [&str; 12] = [
    "DEFAULT",
    "RULE:^CN=(.*?),OU=.*$/$1/,DEFAULT",
    "RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/U,\n  RULE:^CN=([^,]+),?.*$/$1/L",
    "RULE:^.*[Cc][Nn]=([a-zA-Z0-9._-]*).*$/$1/L, DEFAULT",
    r"RULE:^CN=((\\, *|\w| )+)(,.*|$)/$1/,DEFAULT",
    r"RULE:(?i)^cn=(?<host>[a-z]+)-\d{1,3}(\.[a-z]+)*(,.*)?$/${host}/",
    r"RULE:^CN=([^\/,]*)\/([^,]*).*/$2\/$1/",
    "RULE:^(?:.*,)?OU=(kafka|Apps)(?:,.*)?$/$1-$2/",
    "RULE:^CN=(.*)$/$1/U",
    "RULE:CN=(.*?)/$1/",
    "RULE:.*/everyone/",
    "RULE:^(.*,O|.*,OU)(.*)/$2/,RULE:^(.*O=|.*OU=)(.*)/$2/",
];
const USUAL_SUBJECTS: [&str; 8] = [
    "CN=broker-1.shop.example,OU=kafka,O=Shop",
    "CN=Broker-12",
    r"CN=Doe\, Jane,OU=Apps,O=Shop\, Inc.,C=US",
    "CN=kafka/host,O=Shop",
    "1.2.840.113549.1.9.1=#1603614062,CN=ann,OU=Apps",
    "CN=İpek Straße,OU=日本😀,O=Öl",
    "O=Shop",
    "",
];

// The pieces of random rules and subjects, separated by spaces.
const ATOMS: &str =
    r"a a a b b A k , . . . . \w \W \d \D \s \S [ab] [^,] [^a] [A-b] é 😀 \, \/ ^ $";
const ODD_ATOMS: &str = r"\b \B \A \z \Z \< \> \v \h \R \e \a \t \n \r \0141 \x61 \x{61} \u0061
    \u{61} \U00000061 \Qa\E \1 \pL \p{Alpha} \é \- \\ \ / ] } { ( ) * # (?i) (?i) (?s) (?-i)
    (?m) (?x) (?u) (?U) (?d)";
const CLASS_ITEMS: &str =
    r"a b k A , 1 - - - ^ ] [ & && ~ \w \S \d \- \] \b a-k ,-1 é 😀 [:alpha:]";
const GROUPS: &str = "( ( ( ( ( ( ( (?: (?: (?i: (?s: (?-i: (?<n>";
const ODD_GROUPS: &str = "(?= (?! (?<= (?> (?P<n> (?<n_1> (?<1>";
const QUANTIFIERS: &str = "* * * + + ? ? *? *? +? ?? {2} {0,2} {1,} {1,2}? {0,1} {0}";
const ODD_QUANTIFIERS: &str = "*+ ++ ?+ ** {1}{2} {,2} {2,1} {1,\t2}";
const REPLACEMENTS: &str = "$0 $1 $1 $1 $1 $2 x É - ,";
const ODD_REPLACEMENTS: &str = r"$ $3 $9 $12 $01 ${n} ${1} ${ \$ \$1 \$4 \\ \/ \n 1 $12345678901";
const ODD_ENDINGS: &str = "l LU / x \t \n , ,, ,\nDEFAULT \nDEFAULT ,DEFAULTS ,RULE:";
const LETTERS: &str = "a a a a a b b b A k , , 1";
const ODD_LETTERS: &str =
    "K \u{212a} é É ß İ Σ ٣ 😀 \n \r \t \u{b} \u{85} \u{a0} \u{2028} - ^ ] [ & ~ / < > \\ $";

struct Generator(Rng);

impl Generator {
    fn pick(&mut self, pieces: &'static str) -> &'static str {
        let pieces = pieces.split("\n    ").flat_map(|line| line.split(' '));
        let pieces: Vec<&str> = pieces.collect();
        pieces[self.0.below(pieces.len())]
    }

    fn mostly(&mut self, usual: &'static str, odd: &'static str) -> &'static str {
        let pieces = if self.0.once_in(10) { odd } else { usual };
        self.pick(pieces)
    }

    fn up_to(&mut self, most: usize, mut piece: impl FnMut(&mut Self) -> String) -> String {
        (0..=self.0.below(most)).map(|_| piece(self)).collect()
    }

    fn pattern(&mut self, depth: usize) -> String {
        let mut pattern = self.up_to(3, |it| it.term(depth));
        if self.0.once_in(4) {
            // Often with a common prefix, which regex libraries like to factor out.
            let prefix = self.pick(".* .*? a?   ");
            pattern = format!("{prefix}{pattern}|{prefix}{}", self.term(depth));
        }
        pattern
    }

    fn term(&mut self, depth: usize) -> String {
        let atom = if depth > 0 && self.0.once_in(3) {
            let group = self.mostly(GROUPS, ODD_GROUPS);
            format!("{group}{})", self.pattern(depth - 1))
        } else if self.0.once_in(8) {
            format!("[{}]", self.up_to(4, |it| it.pick(CLASS_ITEMS).into()))
        } else {
            self.mostly(ATOMS, ODD_ATOMS).to_owned()
        };
        if self.0.once_in(3) {
            atom + self.mostly(QUANTIFIERS, ODD_QUANTIFIERS)
        } else {
            atom
        }
    }

    fn rule(&mut self) -> String {
        let pattern = match self.0.below(4) {
            0 => self.pattern(2),
            1 => format!("({}).*", self.pattern(2)),
            2 => format!("(?s)^(.*?)({})(.*)", self.pattern(1)),
            _ => format!("(?i).*({}).*", self.term(1)),
        };
        let replacement = self.up_to(3, |it| it.mostly(REPLACEMENTS, ODD_REPLACEMENTS).into());
        let ending = self.mostly("   L U ,DEFAULT", ODD_ENDINGS);
        format!("RULE:{pattern}/{replacement}/{ending}")
    }

    /// Returns the rules, followed by subjects.
    fn case(&mut self) -> Vec<String> {
        let mut case = vec![self.rule()];
        if self.0.once_in(8) {
            case[0] = format!("{}, {}", case[0], self.rule());
        }
        for _ in 0..SUBJECTS_PER_RULE {
            case.push(self.up_to(6, |it| it.mostly(LETTERS, ODD_LETTERS).into()));
        }
        case
    }
}

fn kafka_results(cases: &[Vec<String>]) -> anyhow::Result<Vec<Vec<String>>> {
    let dir = tempfile::tempdir()?;
    let files = ["MapPrincipals.java", "cases.json", "results.json"];
    let [source, input, output] = files.map(|file| dir.path().join(file));
    std::fs::write(&source, include_str!("MapPrincipals.java"))?;
    std::fs::write(&input, serde_json::to_vec(cases)?)?;
    let mut java = Distribution::newest()?.java();
    let ended = java.args([&source, &input, &output]).output()?;
    ensure!(ended.status.success(), "{ended:?}");
    Ok(serde_json::from_slice(&std::fs::read(output)?)?)
}

#[test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
fn principal_mapper_agrees_with_kafka_or_rejects() -> anyhow::Result<()> {
    let mut cases: Vec<Vec<String>> = Vec::new();
    for rules in USUAL_RULES {
        let mapper: PrincipalMapper = rules.parse().context(rules)?;
        let is_ambiguous = |it| matches!(mapper.map(it), Err(Unmapped::Ambiguous(_)));
        let subjects = USUAL_SUBJECTS.into_iter();
        ensure!(
            !subjects
                .clone()
                .filter(|it| !it.contains('😀'))
                .any(is_ambiguous)
        );
        cases.push(
            [rules]
                .into_iter()
                .chain(subjects)
                .map(Into::into)
                .collect(),
        );
    }
    let mut generator = Generator(Rng::new(1));
    cases.extend((0..RANDOM_RULES).map(|_| generator.case()));
    // What we reject cannot differ.
    let supported = cases.into_iter().filter_map(|case| {
        let mapper: PrincipalMapper = case[0].parse().ok()?;
        Some((mapper, case))
    });
    let (mappers, cases): (Vec<_>, Vec<_>) = supported.unzip();
    let results = kafka_results(&cases)?;

    let (mut mapped, mut unmatched, mut ambiguous) = (0, 0, 0);
    let mut differences = Vec::new();
    for ((mapper, case), results) in mappers.iter().zip(&cases).zip(results) {
        for (subject, theirs) in case[1..].iter().zip(results) {
            let (count, ours) = match mapper.map(subject) {
                Ok(name) => (&mut mapped, Some(format!("User:{name}"))),
                Err(Unmapped::NoRule) => (&mut unmatched, Some("no rule".to_owned())),
                Err(Unmapped::Ambiguous(_)) => (&mut ambiguous, None),
            };
            *count += 1;
            if let Some(ours) = ours.filter(|ours| *ours != theirs) {
                let rules = &case[0];
                differences.push(format!(
                    "{rules:?} on {subject:?}: {ours:?}, not {theirs:?}"
                ));
            }
        }
    }
    let (rules, count) = (cases.len(), differences.len());
    println!("{rules} rules: {mapped} mapped, {unmatched} unmatched, {ambiguous} ambiguous");
    differences.truncate(30);
    ensure!(count == 0, "{count} differ:\n{}", differences.join("\n"));
    ensure!(mapped.min(unmatched) > RANDOM_RULES && ambiguous < mapped / 5);
    Ok(())
}
