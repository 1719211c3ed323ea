//! Extracts a certificate's validity period.

use std::ops::Range;

use rustls::pki_types::CertificateDer;

/// Returns the validity period in Unix seconds.
pub fn validity(certificate: &CertificateDer<'_>) -> Option<Range<u64>> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let dates = parsed.validity();
    let [start, end] = [dates.not_before, dates.not_after]
        .map(|date| u64::try_from(date.timestamp()).unwrap_or(0));
    Some(start..end)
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
