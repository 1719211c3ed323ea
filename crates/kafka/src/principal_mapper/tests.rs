//! Examples of each rule. The `kafka` suite compares random rules with Kafka's own mapper.

use dmq_ids::Rng;

use super::{PrincipalMapper, RULES_BYTES_MAX, Unmapped};

fn map(rules: &str, subject: &str) -> Result<String, Unmapped> {
    rules.parse::<PrincipalMapper>().unwrap().map(subject)
}

#[test]
fn first_rule_that_matches_the_whole_subject_applies() {
    let rules =
        " RULE:^CN=(.*?),OU=Services$/$1/L ,\r\n RULE:CN=(\\w+),O=(\\w+)/$1@$2/U,, DEFAULT,";
    for (subject, name) in [
        ("CN=Broker,OU=Services", "broker"),
        ("CN=ann,O=shop", "ANN@SHOP"),
        ("CN=ann,O=shop,C=DE", "CN=ann,O=shop,C=DE"),
    ] {
        assert_eq!(map(rules, subject).as_deref(), Ok(name));
    }
    assert_eq!(map("RULE:CN=a/b/", "CN=ab"), Err(Unmapped::NoRule));
    assert_eq!("DEFAULT".parse(), Ok(PrincipalMapper::default()));
}

#[test]
fn patterns_and_replacements_have_their_meaning_in_java() {
    for (rule, subject, name) in [
        (r"CN=(.*)\/(.*)/$2\/\$\\$1/", "CN=a/b", Some(r"b/$\a")),
        ("CN=(?<cn>.*)/${cn}:$0/", "CN=a", Some("a:CN=a")),
        ("CN=(a)(b)?/$12$2$01/", "CN=a", Some("a2a")),
        ("CN=(.*)/$1@$4/", "CN=a", Some("a@$4")),
        (".*/x/", "CN=a", Some("xx")),
        ("CN=(.*?)/<$1>/", "CN=a", Some("<>a")),
        ("^(.*a|.*b)(.*)/$2/", "ab", Some("b")),
        (r"CN=\<(.*)\>/$1/", "CN=<a>", Some("a")),
        ("(?i)cn=([a-k]+)/$1/", "CN=aK", Some("aK")),
        ("(?i)cn=k/x/", "CN=\u{212a}", None),
        ("(?i:c)n=a/x/", "CN=a", None),
        (r"CN=\w/x/", "CN=é", None),
        ("CN=.a/x/", "CN=\ra", None),
        ("(?s)CN=.a/x/", "CN=\ra", Some("x")),
        ("CN=(.*)/$1/U", "CN=Straße😀", Some("STRASSE😀")),
    ] {
        let expected = name.map(str::to_owned).ok_or(Unmapped::NoRule);
        assert_eq!(map(&format!("RULE:{rule}"), subject), expected, "{rule}");
    }
}

#[test]
fn rule_that_is_invalid_or_would_differ_from_kafka_is_rejected_with_its_cause() {
    for (rule, cause) in [
        ("default", "DEFAULT or RULE:"),
        ("RULE:a/b", "DEFAULT or RULE:"),
        ("RULE:a/b/l", "optional L or U"),
        ("RULE:a/b/\nDEFAULT", "a comma"),
        ("RULE:(a/b/", "unclosed group"),
        ("RULE:(?!a).*/b/", "look-around"),
        (r"RULE:(a)\1/b/", "backreferences"),
        (r"RULE:\Qa\E/b/", r"`\Q`"),
        ("RULE:a*+/b/", "possessive"),
        ("RULE:(a*)*/b/", "can be empty"),
        (r"RULE:\ba/b/", "word boundary"),
        (r"RULE:\p{Alpha}/b/", "named class"),
        ("RULE:[[:alpha:]]/b/", "named class"),
        ("RULE:[a-z&&[^b]]/b/", "`&&`"),
        (r"RULE:[\w-.]/b/", r"`\-`"),
        ("RULE:[--a]/b/", "a range"),
        (r"RULE:\v/b/", r"`\v`"),
        ("RULE:(?m)a/b/", "flag"),
        ("RULE:(?P<n>a)/b/", "group name"),
        ("RULE:(a{999}){999}/b/", "too large"),
        ("RULE:a/$1/", "names no group"),
        ("RULE:(a)/${b}/", "names no group"),
        ("RULE:(a)/$2$3/", "several groups"),
        (r"RULE:(a)/\$2/", "missing group"),
        ("RULE:(a)/$19999999999/", "digits"),
        ("RULE:(?:(a)b)*/$1/", "repeated group"),
    ] {
        let rules = format!("DEFAULT,{rule}");
        let error = rules.parse::<PrincipalMapper>().unwrap_err().to_string();
        let is_explained = error.starts_with("rule 2: ") && error.contains(cause);
        assert!(is_explained, "{rule}: {error}");
    }
    let long = "DEFAULT,".repeat(RULES_BYTES_MAX);
    for (rules, cause) in [(" , ", "no rule"), (long.as_str(), "longer than")] {
        let error = rules.parse::<PrincipalMapper>().unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn subject_that_kafka_could_map_differently_never_reaches_a_later_rule() {
    for (rule, subject) in [
        ("CN=([^,]*?)$/$1x/", "CN=a\n"),
        (".*?/x/", "CN=😀"),
        ("CN=(.*)/$1/L", "CN=Α1Σ"),
    ] {
        let result = map(&format!("RULE:{rule},DEFAULT"), subject);
        assert!(matches!(result, Err(Unmapped::Ambiguous(_))), "{rule}");
        assert_eq!(map("DEFAULT", subject).as_deref(), Ok(subject));
    }
}

#[test]
fn appending_default_changes_only_the_subjects_that_no_rule_matched() {
    let pieces: Vec<&str> = r"a é 😀 . .* (.*) ( ) [ ] ? | \ / $ $1 ${ } ^ ,"
        .split(' ')
        .collect();
    let (mut rng, mut mapped) = (Rng::new(1), 0);
    let mut text = |most| -> String {
        let length = rng.below(most);
        (0..length).map(|_| *rng.pick(&pieces).unwrap()).collect()
    };
    for _ in 0..2_000 {
        let (rules, subject) = (format!("RULE:{}/{}/", text(4), text(3)), text(3));
        let Ok(mapper) = rules.parse::<PrincipalMapper>() else {
            continue;
        };
        mapped += usize::from(mapper.map(&subject).is_ok());
        let expected = match mapper.map(&subject) {
            Err(Unmapped::NoRule) => Ok(subject.clone()),
            result => result,
        };
        assert_eq!(map(&format!("{rules},DEFAULT"), &subject), expected);
    }
    assert!(mapped > 100, "{mapped}");
}
