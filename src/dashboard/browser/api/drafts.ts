/** Unsent input. It outlives its page in memory, and a reload or a sign-in elsewhere in the tab's `sessionStorage`. */
import { Store } from './store.ts';

const PREFIX = 'draft:';
const SAVE_DELAY_MS = 500;

export interface DraftCodec<T> {
  /** What may be stored, as data for JSON. */
  store(draft: T): unknown;
  restore(stored: unknown): T;
}

export interface KeptDraft<T> {
  /** Null if there is none. */
  readonly draft: Store<T | null>;
  /** Whether the storage refused the draft, which a reload would then lose. */
  readonly isUnsaved: Store<boolean>;
}

const kept = new Map<string, KeptDraft<unknown>>();

export function keptDraft<T>(name: string, codec: DraftCodec<T>): KeptDraft<T> {
  if (!kept.has(name)) kept.set(name, keep(PREFIX + name, codec));
  return kept.get(name) as KeptDraft<T>;
}

function restored<T>(key: string, codec: DraftCodec<T>): T | null {
  try {
    const text = sessionStorage.getItem(key);
    return text === null ? null : codec.restore(JSON.parse(text));
  } catch {
    return null;
  }
}

function keep<T>(key: string, codec: DraftCodec<T>): KeptDraft<T> {
  const [draft, isUnsaved] = [new Store(restored(key, codec)), new Store(false)];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const save = (): void => {
    clearTimeout(timer);
    timer = undefined;
    try {
      if (draft.value === null) sessionStorage.removeItem(key);
      else sessionStorage.setItem(key, JSON.stringify(codec.store(draft.value)));
      isUnsaved.set(false);
    } catch {
      isUnsaved.set(true);
    }
  };
  draft.subscribe(() => {
    clearTimeout(timer);
    if (draft.value === null) save();
    else timer = setTimeout(save, SAVE_DELAY_MS);
  });
  const flush = (): void => {
    if (timer !== undefined) save();
  };
  addEventListener('pagehide', flush);
  addEventListener('beforeunload', (event) => {
    flush();
    if (isUnsaved.value) event.preventDefault();
  });
  return { draft, isUnsaved };
}

/** For signing out: a draft in memory would be stored again when the page unloads. */
export function dropDrafts(): void {
  for (const { draft } of kept.values()) draft.set(null);
}
