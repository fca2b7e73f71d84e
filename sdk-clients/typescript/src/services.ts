/** The services of a client, read off the contract: their types by the compiler, their functions at run time. */

import type {
  DescMessage,
  DescMethod,
  DescMethodServerStreaming,
  DescMethodUnary,
  DescService,
  MessageInitShape,
  MessageShape,
} from "@bufbuild/protobuf";
import { type Caller, type CallOptions, items, stream, unary } from "./caller.js";
import * as contract from "./gen/index.js";

type Contract = typeof contract;

/** One property for each service. For example, `tenant` is `TenantService`. */
export type Services = {
  readonly [Key in keyof Contract as Key extends `${infer Name}Service`
    ? Uncapitalize<Name>
    : never]: Contract[Key] extends DescService ? Service<Contract[Key]["method"]> : never;
};

type Service<Methods> = {
  readonly [Name in keyof Methods]: Methods[Name] extends DescMethodUnary<infer I, infer O>
    ? Call<I, Promise<MessageShape<O>>> & Paged<I, MessageShape<O>>
    : Methods[Name] extends DescMethodServerStreaming<infer I, infer O>
      ? Call<I, AsyncGenerator<MessageShape<O>, void>>
      : never;
};

export type Call<I extends DescMessage, Result> = (request?: MessageInitShape<I>, options?: CallOptions) => Result;

type Paged<I extends DescMessage, Page> = Page extends { nextPageToken: string }
  ? {
      /** Iterates over the items of all pages. Each page is fetched when it is needed, with its own timeout. */
      items: Call<I, AsyncGenerator<Extract<Page[Exclude<keyof Page, "$unknown">], unknown[]>[number], void>>;
    }
  : unknown;

export function services(caller: Caller): Services {
  const all = Object.values<object>(contract).filter((it): it is DescService => "kind" in it && it.kind === "service");
  return Object.fromEntries(
    all.map(({ name, methods }) => [
      name.replace(/Service$/, "").replace(/^./, (initial) => initial.toLowerCase()),
      Object.fromEntries(methods.map((method) => [method.localName, bind(caller, method)])),
    ]),
  ) as Services;
}

function bind(caller: Caller, method: DescMethod): unknown {
  if (method.methodKind === "server_streaming") return stream.bind(null, caller, method as DescMethodServerStreaming);
  if (method.methodKind !== "unary") return undefined;
  const call = unary.bind(null, caller, method as DescMethodUnary);
  if (!("pageToken" in method.input.field)) return call;
  return Object.assign(call, { items: items.bind(null, caller, method as DescMethodUnary) });
}
