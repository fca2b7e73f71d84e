/** What lies between two attempts of one call: a new token, or a pause. */

import { setTimeout as sleep } from "node:timers/promises";
import { Code, ConnectError } from "@connectrpc/connect";
import type { Credential } from "./credentials.js";
import { Refusal, refusalOf } from "./refusal.js";
import type { Scope } from "./scope.js";

const BACKOFF_MS_MIN = 100;
const BACKOFF_MS_MAX = 5_000;

/** The failures of a call since it last succeeded. */
export class Attempts {
  readonly #credential: string | Credential | undefined;
  readonly #scope: Scope;
  readonly #repeatUntil: number;
  #presented: string | undefined;
  #refused: string | undefined;
  #renewed = false;
  #backoffMs = BACKOFF_MS_MIN;

  /** `repeatUntil` is a time of `performance.now()`; 0 for a method that must not be repeated. */
  constructor(credential: string | Credential | undefined, scope: Scope, repeatUntil: number) {
    this.#credential = credential;
    this.#scope = scope;
    this.#repeatUntil = repeatUntil;
  }

  succeeded(): void {
    this.#renewed = false;
    this.#backoffMs = BACKOFF_MS_MIN;
  }

  /** The headers of the next attempt. */
  async headers(): Promise<Record<string, string>> {
    this.#scope.signal.throwIfAborted();
    const credential = this.#credential;
    if (credential === undefined) return {};
    this.#presented = undefined;
    const token = typeof credential === "string" ? credential : await this.#scope.wait(credential(this.#refused));
    // Node's own complaint would quote the token.
    if (!/^[!-~]+$/.test(token.trim())) {
      throw new TypeError("the token is empty or contains characters that are not allowed in an HTTP header");
    }
    [this.#presented, this.#refused] = [token, undefined];
    return { authorization: `Bearer ${token.trim()}` };
  }

  /** Returns when it is time for the next attempt, and throws if there is to be none. */
  async pauseAfter(error: unknown): Promise<void> {
    const refusal = this.failure(error);
    if (!(refusal instanceof Refusal)) throw refusal;
    // Nothing was carried out for an unknown caller, so any method may be repeated.
    const mayRenew = typeof this.#credential === "function" && this.#presented !== undefined && !this.#renewed;
    if (refusal.code === Code.Unauthenticated && mayRenew) {
      [this.#renewed, this.#refused] = [true, this.#presented];
      return;
    }
    const passes =
      refusal.code === Code.Unavailable ||
      (refusal.code === Code.ResourceExhausted && refusal.retryAfterMs !== undefined);
    const pauseMs = refusal.retryAfterMs || (this.#backoffMs * (1 + Math.random())) / 2;
    if (!passes || performance.now() + pauseMs >= this.#repeatUntil) throw refusal;
    this.#backoffMs = Math.min(2 * this.#backoffMs, BACKOFF_MS_MAX);
    const { signal } = this.#scope;
    await sleep(pauseMs, undefined, { signal }).catch(() => signal.throwIfAborted());
  }

  /** An attempt's error as the user is to see it. Throws the reason of the scope, if that is aborted. */
  failure(error: unknown): unknown {
    this.#scope.signal.throwIfAborted();
    return error instanceof ConnectError ? refusalOf(error) : error;
  }
}
