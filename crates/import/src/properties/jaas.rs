//! The users of SASL PLAIN in a `sasl.jaas.config`, which has one login module and its options.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
pub(super) const SCRAM_ENTRY: &str =
    "org.apache.kafka.common.security.scram.ScramLoginModule required;";
const USER_PREFIX: &str = "user_";

/// The password of each user.
pub(super) type Users = BTreeMap<String, String>;

enum Token {
    /// A word, or a string without its quotes.
    Text(String),
    Equals,
    End,
}

/// Returns the users of an entry, or `None` if it is malformed.
pub(super) fn users(entry: &str) -> Option<Users> {
    let tokens = tokens(entry)?;
    let [Token::Text(_), Token::Text(_), options @ .., Token::End] = &tokens[..] else {
        return None;
    };
    let mut users = Users::new();
    for option in options.chunks(3) {
        let [Token::Text(name), Token::Equals, Token::Text(value)] = option else {
            return None;
        };
        if let Some(user) = name.strip_prefix(USER_PREFIX) {
            users.insert(user.to_owned(), value.clone());
        }
    }
    Some(users)
}

/// Formats an entry that accepts `users`. Controllers log in to each other as `own`.
pub(super) fn plain_entry(users: &Users, own: Option<&str>) -> String {
    let mut words = vec![format!("{PLAIN_MODULE} required")];
    if let Some((user, password)) = own.and_then(|own| users.get_key_value(own)) {
        let (user, password) = (quoted(user), quoted(password));
        words.push(format!("username={user} password={password}"));
    }
    for (user, password) in users {
        let mut name = format!("{USER_PREFIX}{user}");
        if !name.chars().all(is_in_word) {
            name = quoted(&name);
        }
        words.push(format!("{name}={}", quoted(password)));
    }
    words.join(" ") + ";"
}

fn quoted(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", text.replace('\n', "\\n").replace('\r', "\\r"))
}

fn is_in_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-$".contains(letter) || letter >= '\u{a0}'
}

/// Splits the text as Java's `StreamTokenizer` does with Kafka's options.
fn tokens(entry: &str) -> Option<Vec<Token>> {
    let (mut tokens, mut rest) = (Vec::new(), entry.chars().peekable());
    while let Some(first) = rest.next() {
        match first {
            '=' => tokens.push(Token::Equals),
            ';' => tokens.push(Token::End),
            '"' | '\'' => tokens.push(Token::Text(string(&mut rest, first)?)),
            '/' if rest.next_if_eq(&'*').is_some() => {
                while rest.next()? != '*' || rest.next_if_eq(&'/').is_none() {}
            }
            '/' => while rest.next_if(|it| *it != '\n').is_some() {},
            _ if first <= ' ' => {}
            _ if is_in_word(first) => {
                let others = std::iter::from_fn(|| rest.next_if(|it| is_in_word(*it)));
                tokens.push(Token::Text([first].into_iter().chain(others).collect()));
            }
            _ => return None,
        }
    }
    Some(tokens)
}

fn string(rest: &mut Peekable<Chars<'_>>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        match rest.next()? {
            '\\' => text.push(escaped(rest)?),
            end if end == quote => return Some(text),
            letter => text.push(letter),
        }
    }
}

/// Reads what follows a backslash.
fn escaped(rest: &mut Peekable<Chars<'_>>) -> Option<char> {
    Some(match rest.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        first @ '0'..='7' => {
            let others = std::iter::from_fn(|| rest.next_if(|it| it.is_digit(8)));
            let others = others.take(if first <= '3' { 2 } else { 1 });
            let digits: String = [first].into_iter().chain(others).collect();
            u8::from_str_radix(&digits, 8).ok()?.into()
        }
        other => other,
    })
}
