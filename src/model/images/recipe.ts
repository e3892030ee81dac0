/** The settings of a build, as the builders take them. */

/** A secret that `RUN --mount=type=secret` reads: from an absolute path, or from a variable's value. */
export type BuildSecret = { readonly id: string } & ({ readonly file: string } | { readonly value: string });

/** How to build an image. */
export interface BuildRecipe {
  /** An absolute directory, or a URL. */
  readonly context: string;
  /** Relative to the context, or absolute. */
  readonly dockerfile: string;
  /** Takes the place of `dockerfile`. */
  readonly dockerfileInline?: string;
  readonly args: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
  readonly target?: string;
  readonly network?: string;
  readonly platform?: string;
  readonly shmBytes?: number;
  readonly noCache: boolean;
  readonly pull: boolean;
  /** Further names for the image on the engine that builds it. */
  readonly tags: readonly string[];
  readonly cacheFrom: readonly string[];
  readonly cacheTo: readonly string[];
  /** `HOST:ADDRESS`. */
  readonly extraHosts: readonly string[];
  readonly secrets: readonly BuildSecret[];
  /** `default`, or `ID=PATH`. */
  readonly ssh: readonly string[];
  /** By name: an absolute directory, a URL, or `service:KEY` for the image of another build. */
  readonly additionalContexts: Readonly<Record<string, string>>;
}
