//! `token`: a new bearer token and its hash.

use uuid::Uuid;

use super::print;
use crate::exit::Failure;
use crate::rest::auth::hash;

/// Prints a token for a client, and its hash for `auth.file`. The hash does not tell the token.
pub fn token() -> Result<(), Failure> {
    // 244 random bits.
    let token = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    print(format_args!("token: {token}"))?;
    print(format_args!("hash:  {}", hash(&token)))
}
