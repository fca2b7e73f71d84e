/** Waits before a question, which is not asked if nobody wants its answer by then. */
export async function rest(milliseconds: number, signal: AbortSignal) {
  await new Promise((rested) => setTimeout(rested, milliseconds));
  signal.throwIfAborted();
}
