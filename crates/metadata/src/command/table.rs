//! The macro behind the table of commands.

/// Defines `Command`. A row reads `NAME since LEVEL: Variant(body: Type) => decision;`: the name of the command, the lowest
/// feature level that knows it, its variant and what it does. The type of the body implements `Body` and `Wire`.
macro_rules! commands {
    ($context:ident: $(
        $(#[$doc:meta])*
        $name:ident since $level:literal: $variant:ident($body:ident: $type:ty) => $decision:expr;
    )*) => {
        /// A change that a client or the controller asks for. Whether it happens is decided when its entry is applied.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $variant($type),)*
        }

        $crate::wire::wire_enum!(Command = envelope::Command { $($variant),* });

        impl Command {
            /// The name of the command, for example `CREATE_TOPIC`.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => stringify!($name),)*
                }
            }

            /// The lowest feature level that knows the command and its fields.
            pub fn since(&self) -> $crate::ids::FeatureLevel {
                match self {
                    $(Self::$variant(body) => $crate::command::Body::since(body).max($crate::ids::FeatureLevel($level)),)*
                }
            }

            /// Checks everything that does not depend on the image: sizes, ranges, contradictions. A node does so before it
            /// proposes the command.
            ///
            /// # Errors
            /// The first rule that is broken.
            pub fn check(&self) -> Result<(), $crate::Rejection> {
                match self {
                    $(Self::$variant(body) => $crate::command::Body::check(body),)*
                }
            }

            /// What the command does to the image. Only reads it.
            pub(crate) fn decide(
                &self,
                $context: &$crate::command::Context<'_>,
            ) -> Result<$crate::command::Decision, $crate::Rejection> {
                match self {
                    $(Self::$variant($body) => $decision,)*
                }
            }
        }

        #[cfg(test)]
        impl Command {
            /// The names of all commands.
            pub(crate) const NAMES: &[&str] = &[$(stringify!($name)),*];

            /// The examples that the commands have in their files.
            pub(crate) fn examples() -> Vec<(Self, $crate::Reply)> {
                let examples = [
                    $(<$type as $crate::command::Body>::example()
                        .map(|(body, reply)| (Self::$variant(body), reply)),)*
                ];
                examples.into_iter().flatten().collect()
            }

            /// A random command of those that are drawn in their files.
            pub(crate) fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
                let kinds: &[fn(&mut dmq_ids::Rng) -> Option<Self>] =
                    &[$(|rng| <$type as $crate::command::Body>::draw(rng).map(Self::$variant),)*];
                (0..100).find_map(|_| rng.pick(kinds)?(rng))
            }
        }
    };
}

pub(super) use commands;
