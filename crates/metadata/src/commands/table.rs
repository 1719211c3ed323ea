//! The macro that generates `Command` from the command table.

/// Defines `Command`. Each row has the form `NAME since LEVEL: Variant(body: Type) => decision;`,
/// where `LEVEL` is the lowest feature level that supports the command and `decision` evaluates it.
/// `Type` must implement `Body` and `Wire`.
macro_rules! commands {
    ($context:ident: $(
        $(#[$doc:meta])*
        $name:ident since $level:literal: $variant:ident($body:ident: $type:ty) => $decision:expr;
    )*) => {
        /// A change requested by a client or the controller. It is accepted or rejected when its
        /// entry is applied.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $variant($type),)*
        }

        $crate::rows::wire::wire_enum!(Command = envelope::Command { $($variant),* });

        impl Command {
            /// Returns the command's name, for example `CREATE_TOPIC`.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => stringify!($name),)*
                }
            }

            /// Returns the lowest feature level that supports the command and the fields it sets.
            pub fn since(&self) -> $crate::rows::ids::FeatureLevel {
                match self {
                    $(Self::$variant(body) => $crate::commands::Body::since(body).max($crate::rows::ids::FeatureLevel($level)),)*
                }
            }

            /// Performs the validation that does not depend on the image, such as size, range and
            /// consistency checks. Nodes call this before proposing a command.
            ///
            /// # Errors
            /// Returns the first violation found.
            pub fn check(&self) -> Result<(), $crate::rows::rejection::Rejection> {
                match self {
                    $(Self::$variant(body) => $crate::commands::Body::check(body),)*
                }
            }

            /// Evaluates the command without modifying the image.
            pub(crate) fn decide(
                &self,
                $context: &$crate::commands::Context<'_>,
            ) -> Result<$crate::commands::Decision, $crate::rows::rejection::Rejection> {
                match self {
                    $(Self::$variant($body) => $decision,)*
                }
            }
        }

        #[cfg(test)]
        impl Command {
            /// The names of all commands.
            pub(crate) const NAMES: &[&str] = &[$(stringify!($name)),*];

            /// Returns the example of every command that implements `Body::example`.
            pub(crate) fn examples() -> Vec<(Self, $crate::rows::reply::Reply)> {
                let examples = [
                    $(<$type as $crate::commands::Body>::example()
                        .map(|(body, reply)| (Self::$variant(body), reply)),)*
                ];
                examples.into_iter().flatten().collect()
            }

            /// Generates a random command from those that implement `Body::draw`.
            pub(crate) fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
                let kinds: &[fn(&mut dmq_ids::Rng) -> Option<Self>] =
                    &[$(|rng| <$type as $crate::commands::Body>::draw(rng).map(Self::$variant),)*];
                (0..100).find_map(|_| rng.pick(kinds)?(rng))
            }
        }
    };
}

pub(super) use commands;
