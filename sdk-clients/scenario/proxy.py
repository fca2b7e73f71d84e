"""A gRPC proxy before the real server, which notes what it is asked and makes the faults of a network."""

from concurrent.futures import ThreadPoolExecutor

import grpc


class Proxy(grpc.GenericRpcHandler):
    """Each call takes the first of `faults`, if there is one:

    - `lose_answer`: the server carries it out, and the client hears UNAVAILABLE.
    - `unavailable`, `unauthenticated`: the client hears that, and the server nothing.
    - `empty_page`: a page without items comes before the real ones.
    - `in_parts`: each revision of a watch comes as a part for each change, and one without any.
    - `cut_in_parts`: the watch breaks after the first part of the first revision with changes.
    """

    def __init__(self, upstream: grpc.Channel, contract):
        self.upstream, self.contract = upstream, contract
        self.faults: list[str] = []
        self.heard: list[dict] = []
        self.revision_before_cut: str | None = None
        self.server = grpc.server(ThreadPoolExecutor(8), handlers=[self])
        self.port = self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def service(self, call):
        method = call.method.removeprefix("/takt.admin.v1.")
        request, answer = self.contract.types(method)
        there = (call.method, request.SerializeToString, answer.FromString)
        back = (request.FromString, answer.SerializeToString)
        if method.endswith("/Watch"):
            stream = self.upstream.unary_stream(*there)
            return grpc.unary_stream_rpc_method_handler(lambda *asked: self.watch(stream, *asked), *back)
        unary = self.upstream.unary_unary(*there)
        return grpc.unary_unary_rpc_method_handler(lambda *asked: self.call(unary, answer, *asked), *back)

    def admit(self, request, context):
        shown = [(key, value) for key, value in context.invocation_metadata() if key == "authorization"]
        self.heard.append(self.contract.to_json(request) | dict(shown))
        fault = self.faults.pop(0) if self.faults else None
        if fault in ("unavailable", "unauthenticated"):
            context.abort(grpc.StatusCode[fault.upper()], "said by the proxy")
        return fault, shown

    def call(self, upstream, answer_type, request, context):
        fault, shown = self.admit(request, context)
        if fault == "empty_page":
            return answer_type(next_page_token="first")
        if getattr(request, "page_token", "") == "first":
            request.page_token = ""
        try:
            answer = upstream(request, metadata=shown, wait_for_ready=True)
        except grpc.RpcError as refusal:
            pass_on(refusal, context)
        if fault == "lose_answer":
            context.abort(grpc.StatusCode.UNAVAILABLE, "the answer was lost")
        return answer

    def watch(self, upstream, request, context):
        fault, shown = self.admit(request, context)
        stream = upstream(request, metadata=shown, wait_for_ready=True)
        context.add_callback(stream.cancel)
        try:
            for answer in stream:
                if fault in ("in_parts", "cut_in_parts"):
                    for change in answer.changes:
                        yield type(answer)(revision=answer.revision, reset=answer.reset, more=True, changes=[change])
                        answer.reset = False
                        if fault == "cut_in_parts":
                            context.abort(grpc.StatusCode.UNAVAILABLE, "cut between two parts")
                    answer.ClearField("changes")
                if fault == "cut_in_parts":
                    self.revision_before_cut = str(answer.revision)
                yield answer
        except grpc.RpcError as refusal:
            pass_on(refusal, context)


def pass_on(refusal, context):
    context.set_trailing_metadata(refusal.trailing_metadata())
    context.abort(refusal.code(), refusal.details())
