//! glibc loads the libraries that `/etc/nsswitch.conf` names. Such a library can crash a static program. The libraries of systemd are an example.

use std::ffi::{c_char, c_int};

/// Limits the lookups of users and hosts to the sources that glibc contains since version 2.34. No other thread may run yet.
#[expect(unsafe_code, reason = "only a C function of glibc sets the sources")]
pub(crate) fn use_built_in_sources() {
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    for (database, sources) in [(c"passwd", c"files"), (c"hosts", c"files dns")] {
        // SAFETY: both strings are constant C strings, and no other thread runs yet.
        // The call fails only for an unknown database, or without memory.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}
