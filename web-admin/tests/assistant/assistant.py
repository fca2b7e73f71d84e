"""A shop's assistant that answers a question with the help of a tool, once through each of OpenAI's APIs.

Usage: `assistant.py MODULE...`, where each module has an `OpenAIInstrumentor`. The standard environment variables
configure the client and the exporter. The program prints the ID of each conversation's trace.
"""

import importlib
import sys

from openai import OpenAI
from openai.types.chat import ChatCompletionMessageParam
from openai.types.responses import ResponseInputParam
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

MODEL = "shop-model"
INSTRUCTIONS = "You help the customers of a shop."
QUESTION = "Where is <b>order 42</b>?"
TOOL = "find_order"
TOOL_PARAMETERS: dict[str, object] = {"type": "object", "properties": {"order": {"type": "integer"}}}
TOOL_RESULT = "In a van near Zürich"


def ask_chat_completions(client: OpenAI) -> None:
    """Uses the Chat Completions API, and streams the final response."""
    messages: list[ChatCompletionMessageParam] = [
        {"role": "system", "content": INSTRUCTIONS},
        {"role": "user", "content": QUESTION},
    ]
    completion = client.chat.completions.create(
        model=MODEL,
        messages=messages,
        tools=[{"type": "function", "function": {"name": TOOL, "parameters": TOOL_PARAMETERS}}],
    )

    [call] = completion.choices[0].message.tool_calls or []
    assert call.type == "function"
    messages += [
        {
            "role": "assistant",
            "tool_calls": [
                {"type": "function", "id": call.id, "function": {"name": TOOL, "arguments": call.function.arguments}}
            ],
        },
        {"role": "tool", "tool_call_id": call.id, "content": TOOL_RESULT},
    ]

    # The span ends when the application has read the whole stream.
    list(
        client.chat.completions.create(
            model=MODEL, messages=messages, stream=True, stream_options={"include_usage": True}
        )
    )


def ask_responses(client: OpenAI) -> None:
    """Uses the Responses API."""
    items: ResponseInputParam = [{"role": "user", "content": QUESTION}]
    response = client.responses.create(
        model=MODEL,
        instructions=INSTRUCTIONS,
        input=items,
        tools=[{"type": "function", "name": TOOL, "parameters": TOOL_PARAMETERS, "strict": False}],
    )

    [call] = response.output
    assert call.type == "function_call"
    items += [
        {"type": "function_call", "call_id": call.call_id, "name": TOOL, "arguments": call.arguments},
        {"type": "function_call_output", "call_id": call.call_id, "output": TOOL_RESULT},
    ]
    client.responses.create(model=MODEL, instructions=INSTRUCTIONS, input=items)


def main(modules: list[str]) -> None:
    provider = TracerProvider()
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
    trace.set_tracer_provider(provider)
    for module in modules:
        importlib.import_module(module).OpenAIInstrumentor().instrument()

    client = OpenAI()
    for ask in (ask_chat_completions, ask_responses):
        with trace.get_tracer("assistant").start_as_current_span(ask.__name__) as span:
            ask(client)
            print(trace.format_trace_id(span.get_span_context().trace_id))
    provider.shutdown()


if __name__ == "__main__":
    main(sys.argv[1:])
