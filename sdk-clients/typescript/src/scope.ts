import type { Refusal } from "./refusal.js";

/**
 * A signal that follows others until `end`, and can run out of time.
 * Unlike a signal from `AbortSignal.any`, it can stop following a long-lived parent.
 */
export class Scope {
  readonly #controller = new AbortController();
  readonly #parents: AbortSignal[];
  readonly #follow = () => this.#controller.abort(this.#parents.find((parent) => parent.aborted)?.reason);
  #timer: NodeJS.Timeout | undefined;
  readonly signal: AbortSignal = this.#controller.signal;

  constructor(...parents: (AbortSignal | undefined)[]) {
    this.#parents = parents.filter((parent) => parent !== undefined);
    for (const parent of this.#parents) parent.addEventListener("abort", this.#follow);
    if (this.#parents.some((parent) => parent.aborted)) this.#follow();
  }

  startTimer(ms: number, reason: () => Refusal): void {
    this.#timer = setTimeout(() => this.#controller.abort(reason()), ms);
  }

  stopTimer(): void {
    clearTimeout(this.#timer);
  }

  /** Aborts what is still under way. */
  end(): void {
    this.stopTimer();
    for (const parent of this.#parents) parent.removeEventListener("abort", this.#follow);
    this.#controller.abort();
  }

  /** Waits for what takes no signal, but no longer than this scope lasts. */
  async wait<T>(pending: T | Promise<T>): Promise<T> {
    let stop = () => {};
    const aborted = new Promise<never>((_, reject) => {
      stop = () => reject(this.signal.reason);
    });
    this.signal.addEventListener("abort", stop);
    if (this.signal.aborted) stop();
    return Promise.race([aborted, pending]).finally(() => this.signal.removeEventListener("abort", stop));
  }
}
