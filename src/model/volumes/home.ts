/** What specs and records store of a project's directories. The rules are in directories.ts. */
import type { SecretId } from '../ids.ts';

/** A machine, which may join again under another node id. */
export interface Home {
  readonly nodeId: string;
  readonly hostname: string;
  readonly engineId: string;
}

export interface Directory {
  /** Its name as a volume. */
  readonly name: string;
  /** Absolute, on its home machine. Every mount of this path, or of one below it, belongs to it. */
  readonly path: string;
  readonly home: Home;
  /** It is a single file, which a volume or a snapshot has as `FILE_ENTRY`. */
  readonly isFile?: true;
}

/** What other nodes get in place of a read-only bind (ADR 100). */
export interface FileCopy {
  /** The source and the target of the bind. */
  readonly source: string;
  readonly target: string;
  readonly home: Home;
  /** The secrets that form its bundle, in order. */
  readonly parts: readonly CopyPart[];
}

export interface CopyPart {
  readonly id: SecretId;
  readonly name: string;
}
