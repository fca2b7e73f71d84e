/** Runs `make` for each item in order, at most `atOnce` at a time. Starts no more items after `signal` aborts. */
export async function each<T>(
  all: readonly T[],
  atOnce: number,
  make: (one: T, index: number) => Promise<void>,
  signal?: AbortSignal,
) {
  const left = all.entries();
  const work = async () => {
    for (const [index, one] of left) {
      if (signal?.aborted) return;
      await make(one, index);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
}
