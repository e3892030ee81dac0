/** The queue that serializes changes of role, trust and lock. */
export class ChangeQueue {
  #last: Promise<void> = Promise.resolve();

  /** Runs `change` after the earlier ones. `onError` must not throw. */
  add(change: () => Promise<void>, onError: (error: unknown) => void): void {
    this.#last = this.#last.then(change).catch(onError);
  }

  /** Resolves once the changes added so far have ended. */
  get settled(): Promise<void> {
    return this.#last;
  }
}
