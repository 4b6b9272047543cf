//! gRPC metadata of each request between peers: cluster, sender and recipient.

use muster_control::NodeId;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

use crate::config::ClusterId;
use crate::types::StoreId;

const CLUSTER: &str = "muster-cluster";
const FROM: &str = "muster-from";
const FROM_STORE: &str = "muster-from-store";
const TO: &str = "muster-to";
const TO_STORE: &str = "muster-to-store";

type Value = MetadataValue<Ascii>;

/// Adds the same metadata to each request.
#[derive(Clone)]
pub(crate) struct MetadataInterceptor {
    fields: Vec<(&'static str, Value)>,
}

/// Metadata of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RequestMetadata {
    pub(crate) cluster: String,
    pub(crate) from: NodeId,
    pub(crate) from_store: StoreId,
    pub(crate) to: NodeId,
    /// `None` only while the sender does not know the recipient's disk.
    pub(crate) to_store: Option<StoreId>,
}

impl MetadataInterceptor {
    pub(crate) fn new(
        cluster: &ClusterId,
        (from, from_store): (NodeId, StoreId),
        (to, to_store): (NodeId, Option<StoreId>),
    ) -> Self {
        let ascii = |text: String| Value::try_from(text).expect("the text has only letters, digits and dashes");
        let mut fields = vec![
            (CLUSTER, ascii(cluster.to_string())),
            (FROM, ascii(from.to_string())),
            (FROM_STORE, ascii(from_store.to_string())),
            (TO, ascii(to.to_string())),
        ];
        if let Some(to_store) = to_store {
            fields.push((TO_STORE, ascii(to_store.to_string())));
        }
        Self { fields }
    }
}

impl tonic::service::Interceptor for MetadataInterceptor {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        for (name, value) in &self.fields {
            request.metadata_mut().insert(*name, value.clone());
        }
        Ok(request)
    }
}

impl RequestMetadata {
    /// Parses the metadata of [`MetadataInterceptor`]. Returns `None` if a field is missing or invalid.
    pub(crate) fn read(metadata: &MetadataMap) -> Option<Self> {
        let text = |name| metadata.get(name).and_then(|value| value.to_str().ok());
        let node = |name| text(name)?.parse().ok().map(NodeId::new);
        let to_store = match text(TO_STORE) {
            Some(text) => Some(StoreId::parse(text)?),
            None => None,
        };
        Some(Self {
            cluster: text(CLUSTER)?.to_owned(),
            from: node(FROM)?,
            from_store: StoreId::parse(text(FROM_STORE)?)?,
            to: node(TO)?,
            to_store,
        })
    }
}

#[cfg(test)]
mod tests {
    use tonic::service::Interceptor;

    use super::*;

    #[test]
    fn request_metadata_round_trips() {
        let cluster: ClusterId = "prod".parse().expect("valid");
        let (one, two) = (StoreId::random(), StoreId::random());
        let mut interceptor = MetadataInterceptor::new(&cluster, (NodeId::new(1), one), (NodeId::new(2), Some(two)));
        let request = interceptor.call(tonic::Request::new(())).expect("the interceptor accepts every request");
        let address = RequestMetadata {
            cluster: "prod".to_owned(),
            from: NodeId::new(1),
            from_store: one,
            to: NodeId::new(2),
            to_store: Some(two),
        };
        assert_eq!(RequestMetadata::read(request.metadata()), Some(address));
        assert_eq!(RequestMetadata::read(&MetadataMap::new()), None);
    }
}
