//! Extracts a certificate's validity period.

use std::ops::Range;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage};

/// Returns the validity period in Unix seconds. `webpki` exposes the dates only in its errors, so
/// this provokes those errors to avoid a second X.509 parser.
pub(super) fn validity(certificate: &CertificateDer<'_>) -> Option<Range<u64>> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    let limit_near = |seconds| {
        let time = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        match parsed.verify_for_usage(&[], &[], &[], time, KeyUsage::server_auth(), None, None) {
            Err(
                Error::CertNotValidYet {
                    not_before: limit, ..
                }
                | Error::CertExpired {
                    not_after: limit, ..
                },
            ) => Some(limit.as_secs()),
            _ => None,
        }
    };
    Some(limit_near(0).unwrap_or(0)..limit_near(u64::MAX)?)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    #[test]
    fn validity_period_is_read_from_the_certificate() {
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) =
            (date_time_ymd(2020, 1, 1), date_time_ymd(2060, 1, 1));
        let made = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        assert_eq!(
            super::validity(made.der()),
            Some(1_577_836_800..2_840_140_800)
        );
    }
}
