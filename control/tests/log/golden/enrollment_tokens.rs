//! Details and removals of enrollment tokens, which require [`FeatureLevel::V0_3`].

use muster_control::{
    Change, EnrollmentTokenChange, EnrollmentTokenId, EnrollmentTokenSecret, FeatureLevel, Millis, NewEnrollmentToken,
    TokenDetails, TokenSelection,
};

use super::label;

pub(super) const GOLDEN: &str = include_str!("enrollment_tokens.txt");

pub(super) fn changes() -> Vec<Change> {
    let (id, secret) = (EnrollmentTokenId::new([8; 16]), EnrollmentTokenSecret::new([9; 16]));
    let new = NewEnrollmentToken { id, secret, valid_for: Millis::from_secs(3_600), max_uses: Some(5) };
    let details = TokenDetails { address: label("a:443"), description: Some(label("web")), has_credential: true };
    let changes = [
        EnrollmentTokenChange::CreateWithDetails(new, details),
        EnrollmentTokenChange::Remove(TokenSelection::Unusable),
        EnrollmentTokenChange::Remove(TokenSelection::All),
    ];
    let changes = changes.map(Change::EnrollmentToken).to_vec();
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes
}
