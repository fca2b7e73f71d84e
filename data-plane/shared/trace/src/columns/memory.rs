//! Measures and shrinks the heap memory of columns.

use crate::attrs::{AttrTable, KeyColumn, SparseColumn};
use crate::columns::{EventColumns, LinkColumns, ResourceTable, ScopeTable, SpanColumns};

/// A value that owns heap memory.
pub(crate) trait HeapSize {
    /// Returns the allocated bytes, including unused capacity.
    fn heap_bytes(&self) -> usize;
    /// Frees unused capacity.
    fn trim(&mut self);
}

impl<T: Copy> HeapSize for Vec<T> {
    fn heap_bytes(&self) -> usize {
        size_of::<T>() * self.capacity()
    }

    fn trim(&mut self) {
        self.shrink_to_fit();
    }
}

impl HeapSize for Vec<KeyColumn> {
    fn heap_bytes(&self) -> usize {
        size_of::<KeyColumn>() * self.capacity()
            + self.iter().map(HeapSize::heap_bytes).sum::<usize>()
    }

    fn trim(&mut self) {
        self.shrink_to_fit();
        self.iter_mut().for_each(HeapSize::trim);
    }
}

impl<T: Copy> HeapSize for SparseColumn<T> {
    fn heap_bytes(&self) -> usize {
        self.rows.heap_bytes() + self.values.heap_bytes()
    }

    fn trim(&mut self) {
        self.rows.trim();
        self.values.trim();
    }
}

impl<T: Copy> SparseColumn<T> {
    /// Returns the allocated heap bytes, including unused capacity.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.heap_bytes()
    }
}

/// Implements `HeapSize` for a struct from its fields. Omitting a field is a compile error.
macro_rules! of_fields {
    ($type:ty { $($field:ident),* $(,)? }) => {
        impl HeapSize for $type {
            fn heap_bytes(&self) -> usize {
                let Self { $($field),* } = self;
                0 $(+ $field.heap_bytes())*
            }

            fn trim(&mut self) {
                let Self { $($field),* } = self;
                $($field.trim();)*
            }
        }

        impl $type {
            /// Returns the allocated heap bytes, including unused capacity.
            #[must_use]
            pub fn memory(&self) -> usize {
                self.heap_bytes()
            }
        }
    };
}

impl HeapSize for bool {
    fn heap_bytes(&self) -> usize {
        0
    }

    fn trim(&mut self) {}
}

of_fields!(KeyColumn {
    string,
    strings,
    int,
    float,
    bool,
    other,
    others
});
of_fields!(AttrTable { keys, columns });
of_fields!(ResourceTable {
    service,
    services,
    attrs,
    dropped_attributes,
    schema_url,
    schema_urls,
    entity_refs,
    entity_ref_lists
});
of_fields!(ScopeTable {
    name,
    names,
    version,
    versions,
    attrs,
    dropped_attributes,
    schema_url,
    schema_urls
});
of_fields!(EventColumns {
    span,
    time,
    name,
    names,
    attrs,
    dropped_attributes
});
of_fields!(LinkColumns {
    span,
    trace_id,
    span_id,
    trace_state,
    trace_states,
    flags,
    attrs,
    dropped_attributes
});
of_fields!(SpanColumns {
    traces,
    trace,
    previous,
    span_id,
    parent_id,
    parent,
    start,
    duration,
    ends_before,
    name,
    names,
    kind,
    status,
    status_message,
    messages,
    trace_state,
    trace_states,
    flags,
    dropped_attributes,
    dropped_events,
    dropped_links,
    span_type,
    span_types,
    resource,
    scope,
    attrs,
    resources,
    scopes,
    events,
    links,
    clustered,
});

impl SpanColumns {
    /// Frees unused capacity. Call it when no more spans will be added.
    pub fn shrink(&mut self) {
        self.trim();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ValueRef;

    #[test]
    fn every_column_is_counted_and_trimmed() {
        let mut columns = SpanColumns::default();
        assert_eq!(columns.memory(), 0);
        columns.events.time = Vec::with_capacity(100);
        columns.links.trace_states.intern(&[7; 1000]);
        columns.resources.dropped_attributes.push(0, 1);
        let before = columns.memory();
        assert!(before > 800 + 1000 + 8);
        columns
            .scopes
            .attrs
            .column_mut("k")
            .push(0, ValueRef::Int(1));
        assert!(columns.memory() > before + size_of::<KeyColumn>());

        let spare = columns.memory();
        columns.shrink();
        assert!(columns.memory() <= spare - 800);
        let code = columns.links.trace_states.find(&[7; 1000]);
        assert_eq!(code, Some(0), "what is held is found after trimming");
        columns.traces.find_or_insert(takt_model::TraceId([1; 16]));
        columns.shrink();
        assert_eq!(columns.traces.find(takt_model::TraceId([1; 16])), Some(0));
    }
}
