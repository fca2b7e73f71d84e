//! Describes the table of endpoints in the format OpenAPI 3.1.

use std::borrow::Cow;
use std::marker::PhantomData;

use http::Method;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use takt_endpoints::{Endpoint, Parameter, ParameterKind, ResponseBody, RouteAccess, table};

use crate::http::result_schema;
use crate::json::{CONTRACT, NamedMessage};

const SCHEMAS: &str = "/components/schemas";

/// Returns the document for a server whose `query.http_api_prefix` is `prefix`.
pub(crate) fn document(prefix: &str) -> Value {
    let mut settings = SchemaSettings::draft2020_12().for_serialize();
    settings.definitions_path = SCHEMAS.into();
    let mut schemas = settings.into_generator();

    let mut paths = json!({});
    for endpoint in table::ALL {
        let prefix = if endpoint.is_prefixed { prefix } else { "" };
        let path = format!("{prefix}{}", endpoint.template());
        for method in endpoint.methods {
            paths[&path][method.as_str().to_lowercase()] =
                operation(endpoint, method, &mut schemas);
        }
    }

    json!({
        "openapi": "3.1.0",
        "info": { "title": "Takt", "version": env!("CARGO_PKG_VERSION") },
        "paths": paths,
        "components": {
            "schemas": schemas.take_definitions(true),
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

fn operation(endpoint: &Endpoint, method: &Method, schemas: &mut SchemaGenerator) -> Value {
    let content = match endpoint.response {
        ResponseBody::Text => json!({ "text/plain": {} }),
        ResponseBody::Html => json!({ "text/html": {} }),
        ResponseBody::OpenMetrics => json!({ "application/openmetrics-text": {} }),
        ResponseBody::Json(schema) => json!({ "application/json": { "schema": schema(schemas) } }),
        ResponseBody::QueryResult => {
            json!({ "application/json": { "schema": result_schema(endpoint)(schemas) } })
        }
    };
    let security = match endpoint.access {
        RouteAccess::Public => json!([]),
        RouteAccess::ControlPlane => json!([{ "token": [] }]),
        RouteAccess::RequiresScope(scope) => json!([{ "token": [scope.name()] }]),
    };
    let in_path = endpoint
        .path_parameter
        .iter()
        .map(|it| parameter(it, "path"));
    let in_query = endpoint.parameters.iter().map(|it| parameter(it, "query"));

    let mut operation = json!({
        "operationId": format!("{method}_{}", endpoint.name).to_lowercase(),
        "summary": endpoint.summary,
        "security": security,
        "parameters": Vec::from_iter(in_path.chain(in_query)),
        "responses": {
            "200": { "description": "The result.", "content": content },
            "default": { "description": "The reason for the failure." },
        },
    });
    if let Some(media_type) = endpoint.request_body {
        operation["requestBody"] = json!({ "required": true, "content": { media_type: {} } });
    }
    operation
}

fn parameter(parameter: &Parameter, location: &str) -> Value {
    let json_type = match parameter.kind {
        ParameterKind::Limit | ParameterKind::Integer => "integer",
        ParameterKind::Boolean => "boolean",
        _ => "string",
    };
    json!({
        "name": parameter.name,
        "in": location,
        "description": parameter.description,
        "required": parameter.is_required,
        "schema": { "type": json_type },
    })
}

/// Stands for the JSON form of one of Tempo's messages, whose schema comes from its protobuf descriptor.
pub(crate) struct Protobuf<T>(PhantomData<T>);

impl<T: NamedMessage> JsonSchema for Protobuf<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        T::NAME.into()
    }

    fn json_schema(schemas: &mut SchemaGenerator) -> Schema {
        let message = CONTRACT.get_message_by_name(T::NAME);
        message_schema(
            &message.expect("Tempo's messages have descriptors"),
            schemas,
        )
    }
}

/// Registers the schema of a message, and returns a reference to it. No field is required, because the JSON form omits
/// default values.
fn message_schema(message: &MessageDescriptor, schemas: &mut SchemaGenerator) -> Schema {
    let name = message.full_name();
    if !schemas.definitions().contains_key(name) {
        // Reserve the name first, because a message can contain itself.
        schemas
            .definitions_mut()
            .insert(name.to_owned(), Value::Null);
        let mut properties = Map::new();
        for field in message.fields() {
            properties.insert(field.json_name().to_owned(), field_schema(&field, schemas));
        }
        schemas.definitions_mut()[name] = json!({ "type": "object", "properties": properties });
    }
    Schema::new_ref(format!("#{SCHEMAS}/{name}"))
}

fn field_schema(field: &FieldDescriptor, schemas: &mut SchemaGenerator) -> Value {
    let item = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let values = field_schema(&entry.map_entry_value_field(), schemas);
            return json!({ "type": "object", "additionalProperties": values });
        }
        Kind::Message(message) => message_schema(&message, schemas).to_value(),
        Kind::Enum(names) => {
            let names = Vec::from_iter(names.values().map(|value| value.name().to_owned()));
            json!({ "type": "string", "enum": names })
        }
        Kind::Bool => json!({ "type": "boolean" }),
        Kind::Double | Kind::Float => {
            json!({ "oneOf": [{ "type": "number" }, { "enum": ["NaN", "Infinity", "-Infinity"] }] })
        }
        Kind::Int32 | Kind::Sint32 | Kind::Uint32 | Kind::Fixed32 | Kind::Sfixed32 => {
            json!({ "type": "integer" })
        }
        // Text, bytes and 64-bit integers.
        _ => json!({ "type": "string" }),
    };
    match field.is_list() {
        true => json!({ "type": "array", "items": item }),
        false => item,
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::document;

    #[test]
    fn generated_openapi_document_is_current() {
        let text = format!("{:#}\n", document(""));
        expect_file!["../../../../api/openapi.json"].assert_eq(&text);
    }

    #[test]
    fn only_prefixed_endpoints_get_the_prefix() {
        let document = document("/tempo");
        for path in ["/tempo/api/traces/{traceId}", "/api/status/buildinfo"] {
            assert!(document["paths"][path]["get"].is_object(), "{path}");
        }
    }
}
