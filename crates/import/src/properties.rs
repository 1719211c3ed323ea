//! Translates between a KRaft controller's `controller.properties` and the quorum's configs and
//! node settings. Both directions use `table`, and neither opens a file.

mod export;
mod file;
mod jaas;
mod origin;
mod quorum;
mod security;
mod table;
#[cfg(test)]
mod tests;
mod translation;
mod translator;

pub use self::export::{ControllerFiles, Login, NodeSettings};
pub use self::file::Properties;
pub use self::translation::{Request, Translation};

use self::translator::Translator;

/// Decides what becomes of every key of a controller's file.
pub fn translate(file: &Properties, request: &Request<'_>) -> Translation {
    let mut translator = Translator::new(file, request);
    if let Some(listener) = quorum::translate(&mut translator) {
        security::translate(&mut translator, &listener);
        origin::check(&mut translator, &listener);
    }
    translator.finish()
}
