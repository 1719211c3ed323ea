//! The columns of a table, for both ways to write rows: the combined statement and `COPY`.

use dmq_metadata::BrokerId;
use sqlx::postgres::PgHasArrayType;
use sqlx::{Encode, Postgres, Type};

/// Collects the values of rows of type `R`, column by column.
pub(super) trait Columns<R>: Sized {
    /// A column whose type is that of the value.
    fn column<'t, T: Value<'t>>(self, name: &'static str, value: impl Fn(R) -> T) -> Self;

    /// A time, from milliseconds since 1970.
    fn time(self, name: &'static str, value: impl Fn(R) -> i64) -> Self;

    /// A list of brokers.
    fn brokers<'r>(self, name: &'static str, value: impl Fn(R) -> &'r [BrokerId]) -> Self;
}

/// A value that PostgreSQL takes alone and in an array.
pub(super) trait Value<'t>: Encode<'t, Postgres> + Type<Postgres> + PgHasArrayType {}

impl<'t, T: Encode<'t, Postgres> + Type<Postgres> + PgHasArrayType> Value<'t> for T {}
