/** Delays a request. Throws after the delay if `signal` has aborted, so that the request is never sent. */
export async function rest(milliseconds: number, signal: AbortSignal) {
  await new Promise((rested) => setTimeout(rested, milliseconds));
  signal.throwIfAborted();
}
