//! Decides when an expiring certificate raises an alarm. All times are in seconds.

use std::ops::Range;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// The alarm is raised for the last `1 / FRACTION` of the lifetime. cert-manager and the operator
/// renew when a third is left, so a certificate in its last fifth is overdue.
const FRACTION: u64 = 5;
/// The alarm is raised at most this long before expiry.
const NOTICE_MAX: u64 = 7 * DAY;

/// Whether the last fifth of the lifetime is less than a day.
pub(super) fn is_short_lived(valid: &Range<u64>) -> bool {
    valid.end.saturating_sub(valid.start) < FRACTION * DAY
}

/// Returns a warning if the certificate has expired or will soon. The text changes at most once an
/// hour.
///
/// Manual renewal needs at least a day's notice, but an automatically renewed certificate may never
/// have more than a day left. A lifetime of less than a day implies automatic renewal.
pub(super) fn warning(valid: &Range<u64>, is_auto_renewed: bool, now: u64) -> Option<String> {
    let lifetime = valid.end.saturating_sub(valid.start);
    let least = if is_auto_renewed || lifetime < DAY {
        0
    } else {
        DAY
    };
    match valid.end.saturating_sub(now) {
        0 => Some("has expired".to_owned()),
        left if left <= (lifetime / FRACTION).clamp(least, NOTICE_MAX) => {
            Some(format!("expires within {} h", left.div_ceil(HOUR)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn alarms(lifetime: u64, left: u64, is_auto_renewed: bool) -> bool {
        warning(&(0..lifetime), is_auto_renewed, lifetime - left).is_some()
    }

    #[test]
    fn expiry_alarm_is_raised_at_the_documented_time() {
        for (lifetime, is_auto_renewed, notice) in [
            (365 * DAY, false, 7 * DAY),
            (90 * DAY, true, 7 * DAY),
            (10 * DAY, false, 2 * DAY),
            (2 * DAY, false, DAY),
            (DAY, true, DAY / 5),
            (HOUR, false, HOUR / 5),
        ] {
            assert!(alarms(lifetime, notice, is_auto_renewed), "{lifetime}");
            assert!(!alarms(lifetime, notice + 1, is_auto_renewed), "{lifetime}");
        }
        assert!(alarms(DAY, DAY, false), "openssl -days 1");
    }

    proptest! {
        #[test]
        fn certificate_renewed_on_time_never_raises_an_alarm(lifetime in 60..3_650 * DAY) {
            prop_assert!(!alarms(lifetime, lifetime / 3, true));
            prop_assert!(alarms(lifetime, 0, true));
        }
    }
}
