//! Describes an operation by the parameter types of its handler.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};

use super::Operation;
use crate::response::api_response::ApiResponse;
use crate::response::forwardable::Forwardable;
use crate::response::problem::Problem;

/// Handler parameter that describes what the operation accepts.
pub(crate) trait DescribeOperation {
    /// Adds the description to an operation. Parameters that do not come from the client add nothing.
    fn document(_: &mut Operation) {}
}

impl<T> DescribeOperation for State<Arc<T>> {}

impl<T> DescribeOperation for Extension<T> {}

/// The whole request. Its type does not describe what the handler reads.
impl DescribeOperation for Request {}

/// Result of a handler whose successful response is a `T`.
#[diagnostic::on_unimplemented(message = "the handler must return the declared response, `ApiResponse<{T}>`")]
pub(crate) trait Returns<T> {}

impl<T> Returns<T> for ApiResponse<T> {}

impl<T> Returns<T> for Result<ApiResponse<T>, Problem> {}

impl<T> Returns<T> for Result<Forwardable<T>, Problem> {}

/// Handler function. `T` is the type by which axum identifies its parameters.
pub(crate) trait DocumentedHandler<T> {
    /// Result of the function.
    type Output;

    /// Adds the descriptions of all parameters.
    fn document(operation: &mut Operation);
}

macro_rules! handlers {
    ($($parameter:ident)*) => {
        impl<F, A, M, $($parameter,)*> DocumentedHandler<(M, $($parameter,)*)> for F
        where
            F: Fn($($parameter,)*) -> A,
            A: Future,
            $($parameter: DescribeOperation,)*
        {
            type Output = A::Output;

            fn document(operation: &mut Operation) {
                $($parameter::document(operation);)*
            }
        }
    };
}

handlers!(T1);
handlers!(T1 T2);
handlers!(T1 T2 T3);
handlers!(T1 T2 T3 T4);
handlers!(T1 T2 T3 T4 T5);
handlers!(T1 T2 T3 T4 T5 T6);
