/** What a client and the leader exchange while nodes build images from the client's files (ADR 175). */
import type { PackedBuild } from './builds.ts';

/** The most of an archive that one call carries. */
export const PIECE_BYTES: number = 2 ** 20;

export interface BuildSession {
  readonly stack: string;
  /** Chosen by the client, at random. */
  readonly id: string;
}

export interface UploadedBuilds extends BuildSession {
  /** In their order. */
  readonly builds: readonly PackedBuild[];
  /** `X-Registry-Auth` values for the base images. */
  readonly registryAuths: readonly string[];
  /** @see PushedBuild.isOneOff */
  readonly isOneOff?: boolean | undefined;
}

export interface ArchivePlace {
  /** The id of the archive. */
  readonly archive: string;
  readonly offset: number;
}

export interface ArchivePiece extends ArchivePlace {
  /** In base64. Empty at the archive's end. */
  readonly data: string;
}

export interface BuildProgress {
  /** What the builds have printed since the last call. */
  readonly output: string;
  /** The piece that the next call should carry. */
  readonly wanted?: ArchivePlace;
}
