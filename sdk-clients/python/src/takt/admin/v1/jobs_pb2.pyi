from takt.admin.v1 import common_pb2 as _common_pb2
from takt.admin.v1 import method_options_pb2 as _method_options_pb2
from takt.control.log.v1 import jobs_pb2 as _jobs_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class JobState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    JOB_STATE_UNSPECIFIED: _ClassVar[JobState]
    JOB_STATE_WAITING: _ClassVar[JobState]
    JOB_STATE_LEASED: _ClassVar[JobState]
    JOB_STATE_DONE: _ClassVar[JobState]
    JOB_STATE_POISONED: _ClassVar[JobState]
    JOB_STATE_CANCELLED: _ClassVar[JobState]
JOB_STATE_UNSPECIFIED: JobState
JOB_STATE_WAITING: JobState
JOB_STATE_LEASED: JobState
JOB_STATE_DONE: JobState
JOB_STATE_POISONED: JobState
JOB_STATE_CANCELLED: JobState

class Job(_message.Message):
    __slots__ = ("job", "tenant", "kind", "state", "batch", "priority", "payload", "not_before", "attempts", "max_attempts", "planned_at", "since", "error", "worker", "fence", "expires_at", "done", "total", "result", "version")
    JOB_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    PLANNED_AT_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    FENCE_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    job: str
    tenant: str
    kind: str
    state: JobState
    batch: str
    priority: int
    payload: _jobs_pb2.JobPayload
    not_before: int
    attempts: int
    max_attempts: int
    planned_at: int
    since: int
    error: str
    worker: str
    fence: int
    expires_at: int
    done: int
    total: int
    result: _jobs_pb2.JobResult
    version: int
    def __init__(self, job: _Optional[str] = ..., tenant: _Optional[str] = ..., kind: _Optional[str] = ..., state: _Optional[_Union[JobState, str]] = ..., batch: _Optional[str] = ..., priority: _Optional[int] = ..., payload: _Optional[_Union[_jobs_pb2.JobPayload, _Mapping]] = ..., not_before: _Optional[int] = ..., attempts: _Optional[int] = ..., max_attempts: _Optional[int] = ..., planned_at: _Optional[int] = ..., since: _Optional[int] = ..., error: _Optional[str] = ..., worker: _Optional[str] = ..., fence: _Optional[int] = ..., expires_at: _Optional[int] = ..., done: _Optional[int] = ..., total: _Optional[int] = ..., result: _Optional[_Union[_jobs_pb2.JobResult, _Mapping]] = ..., version: _Optional[int] = ...) -> None: ...

class JobDraft(_message.Message):
    __slots__ = ("tenant", "payload", "batch", "priority", "not_before", "max_attempts")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    payload: _jobs_pb2.JobPayload
    batch: str
    priority: int
    not_before: int
    max_attempts: int
    def __init__(self, tenant: _Optional[str] = ..., payload: _Optional[_Union[_jobs_pb2.JobPayload, _Mapping]] = ..., batch: _Optional[str] = ..., priority: _Optional[int] = ..., not_before: _Optional[int] = ..., max_attempts: _Optional[int] = ...) -> None: ...

class GetJobRequest(_message.Message):
    __slots__ = ("job",)
    JOB_FIELD_NUMBER: _ClassVar[int]
    job: str
    def __init__(self, job: _Optional[str] = ...) -> None: ...

class GetJobResponse(_message.Message):
    __slots__ = ("job",)
    JOB_FIELD_NUMBER: _ClassVar[int]
    job: Job
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class ListJobsRequest(_message.Message):
    __slots__ = ("tenant", "states", "kinds", "batch", "page_size", "page_token")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    STATES_FIELD_NUMBER: _ClassVar[int]
    KINDS_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    states: _containers.RepeatedScalarFieldContainer[JobState]
    kinds: _containers.RepeatedScalarFieldContainer[str]
    batch: str
    page_size: int
    page_token: str
    def __init__(self, tenant: _Optional[str] = ..., states: _Optional[_Iterable[_Union[JobState, str]]] = ..., kinds: _Optional[_Iterable[str]] = ..., batch: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListJobsResponse(_message.Message):
    __slots__ = ("jobs", "next_page_token")
    JOBS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[Job]
    next_page_token: str
    def __init__(self, jobs: _Optional[_Iterable[_Union[Job, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ListBacklogsRequest(_message.Message):
    __slots__ = ("tenant",)
    TENANT_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    def __init__(self, tenant: _Optional[str] = ...) -> None: ...

class ListBacklogsResponse(_message.Message):
    __slots__ = ("backlogs",)
    BACKLOGS_FIELD_NUMBER: _ClassVar[int]
    backlogs: _containers.RepeatedCompositeFieldContainer[Backlog]
    def __init__(self, backlogs: _Optional[_Iterable[_Union[Backlog, _Mapping]]] = ...) -> None: ...

class Backlog(_message.Message):
    __slots__ = ("tenant", "jobs", "blocks", "bytes", "hours")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    HOURS_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    jobs: int
    blocks: int
    bytes: int
    hours: int
    def __init__(self, tenant: _Optional[str] = ..., jobs: _Optional[int] = ..., blocks: _Optional[int] = ..., bytes: _Optional[int] = ..., hours: _Optional[int] = ...) -> None: ...

class CreateJobsRequest(_message.Message):
    __slots__ = ("change", "jobs")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    jobs: _containers.RepeatedCompositeFieldContainer[JobDraft]
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., jobs: _Optional[_Iterable[_Union[JobDraft, _Mapping]]] = ...) -> None: ...

class CreateJobsResponse(_message.Message):
    __slots__ = ("outcome", "jobs")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    jobs: _containers.RepeatedCompositeFieldContainer[Job]
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., jobs: _Optional[_Iterable[_Union[Job, _Mapping]]] = ...) -> None: ...

class RedactTracesRequest(_message.Message):
    __slots__ = ("change", "tenant", "trace_ids", "query", "count_only", "start", "end", "here_only")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    TRACE_IDS_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    COUNT_ONLY_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    HERE_ONLY_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    trace_ids: _containers.RepeatedScalarFieldContainer[str]
    query: str
    count_only: bool
    start: int
    end: int
    here_only: bool
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., trace_ids: _Optional[_Iterable[str]] = ..., query: _Optional[str] = ..., count_only: _Optional[bool] = ..., start: _Optional[int] = ..., end: _Optional[int] = ..., here_only: _Optional[bool] = ...) -> None: ...

class RedactTracesResponse(_message.Message):
    __slots__ = ("outcome", "job")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    job: Job
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class RedactAttributesRequest(_message.Message):
    __slots__ = ("change", "tenant", "rule_names", "rules", "query", "count_only", "start", "end", "here_only")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    TENANT_FIELD_NUMBER: _ClassVar[int]
    RULE_NAMES_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    COUNT_ONLY_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    HERE_ONLY_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    tenant: str
    rule_names: _containers.RepeatedScalarFieldContainer[str]
    rules: str
    query: str
    count_only: bool
    start: int
    end: int
    here_only: bool
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., tenant: _Optional[str] = ..., rule_names: _Optional[_Iterable[str]] = ..., rules: _Optional[str] = ..., query: _Optional[str] = ..., count_only: _Optional[bool] = ..., start: _Optional[int] = ..., end: _Optional[int] = ..., here_only: _Optional[bool] = ...) -> None: ...

class RedactAttributesResponse(_message.Message):
    __slots__ = ("outcome", "job")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    job: Job
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class CancelJobRequest(_message.Message):
    __slots__ = ("change", "job")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    job: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., job: _Optional[str] = ...) -> None: ...

class CancelJobResponse(_message.Message):
    __slots__ = ("outcome", "job")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    job: Job
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class RetryJobRequest(_message.Message):
    __slots__ = ("change", "job")
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    change: _common_pb2.Change
    job: str
    def __init__(self, change: _Optional[_Union[_common_pb2.Change, _Mapping]] = ..., job: _Optional[str] = ...) -> None: ...

class RetryJobResponse(_message.Message):
    __slots__ = ("outcome", "job")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    outcome: _common_pb2.Outcome
    job: Job
    def __init__(self, outcome: _Optional[_Union[_common_pb2.Outcome, _Mapping]] = ..., job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...
