/** The RPC methods by which nodes keep cluster images. */
import type { ClusterImage } from './objects.ts';

/** A manager to the leader, with an {@link ImageRegistration} and perhaps a `build`: it has stored a pushed image. */
export const REGISTER_METHOD = 'images.register';
/** A manager to the leader, with a {@link PushedBuild} as `build`. Returns the digest that stays in its place, or null. */
export const KEPT_METHOD = 'images.kept';
/** A node to the leader, with an {@link ImageReport}. Returns the digests that it must remove. */
export const REPORT_METHOD = 'images.report';
/** A node to the leader, with a {@link LocateRequest}. Returns an {@link ImageLocation}. */
export const LOCATE_METHOD = 'images.locate';
/** The leader to a node, with `{ digest }`: fetch that image, unless it is null, and report. */
export const SYNC_METHOD = 'images.sync';
/** The leader to a node, with `{ image }`: store that image of the engine. Returns an {@link ImageRegistration}. */
export const OFFER_METHOD = 'images.offer';
/** A stream from the leader to a node, which builds an image. builds.ts has its messages. */
export const BUILD_METHOD = 'images.build';
/** A stream from a holder, opened with a {@link BlobRequest}. Its messages are the bytes. */
export const READ_METHOD = 'images.read';

export interface ImageRegistration extends Pick<ClusterImage, 'platform' | 'sizeBytes'> {
  readonly digest: string;
  readonly name: string;
}

/** Says that a push is the result of a stack's build. */
export interface PushedBuild {
  readonly stack: string;
  /** The name in the compose file. */
  readonly name: string;
  /** False for `compose build`, whose images may be meant for a stack of another name. */
  readonly deploys: boolean;
  /** The image is for one job, and takes no name. */
  readonly isOneOff?: boolean | undefined;
  /** The digest of what it was built from. The stack's image with the same inputs takes the place of this image. */
  readonly inputs?: string | undefined;
  /** The user has asked for a new image, even from the same inputs. */
  readonly isFresh?: boolean | undefined;
}

/** The digests in a node's store. */
export interface ImageReport {
  readonly whole: readonly string[];
  readonly partial: readonly string[];
}

export interface LocateRequest {
  readonly digest: string;
  /** A node that requests the image from the caller. The call fails unless it is still a member. */
  readonly reader?: string;
}

export interface ImageSource {
  readonly nodeId: string;
  readonly hostname: string;
  readonly address: string;
  /** Set for a manager, from feature level 9: its word for a {@link GzipForm} is taken. */
  readonly isTrusted?: boolean;
}

export interface ImageLocation {
  readonly sizeBytes: number;
  /** The holders that are up, managers first. */
  readonly sources: readonly ImageSource[];
  /** The host names of the others. */
  readonly down: readonly string[];
  /** For each holder that is up and cannot be dialled, its host name and the reason. Absent if there is none. */
  readonly obstacles?: readonly string[];
}

export interface BlobRequest {
  readonly image: string;
  /** The digest of one of its layers; the image's own for its config. */
  readonly blob: string;
  /** Lets the holder send a {@link GzipForm}, and then the compressed bytes. */
  readonly acceptsGzip?: boolean;
}

/** A layer as an engine compressed it. */
export interface GzipForm {
  /** The digest of the compressed bytes. */
  readonly digest: string;
  readonly plainBytes: number;
}
