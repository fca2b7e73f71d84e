//! Traits that link each request type to its gRPC path and response. The impls are generated from the protos.

use crate::v1::Change;

/// The request of a method of the admin API.
pub trait Method: prost::Message + Clone + 'static {
    /// The response type.
    type Response: prost::Message + Default + 'static;
    /// The gRPC path, such as `/takt.admin.v1.TenantService/GetTenant`.
    const PATH: &'static str;
    /// Whether this is a unary `Get…` or `List…` method, which changes nothing.
    const READS: bool = false;

    /// Returns the request's `change` field, creating it if it is unset. Returns `None` if there is no such field.
    fn change_mut(&mut self) -> Option<&mut Change> {
        None
    }
}

/// A request with one response, for [`Client::call`](crate::Client::call).
pub trait Unary: Method {}

/// A request with a stream of responses, for [`Client::stream`](crate::Client::stream).
pub trait Streaming: Method {}

/// A request for a paginated list, for [`Client::list`](crate::Client::list).
pub trait Paged: Unary {
    /// The type of the list's items.
    type Item: Send + 'static;

    /// Sets the token of the page to request.
    fn set_page_token(&mut self, token: String);

    /// Splits a page into its items and the next page's token, which is empty on the last page.
    fn split(page: Self::Response) -> (Vec<Self::Item>, String);
}
