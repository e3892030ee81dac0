/** The API methods that make a stack follow a git repository. `stack.inspect` and `stack.list` return its state. */
import type { Forecast } from '../forecast.ts';
import type { StackChanges } from '../stack/api.ts';
import type { Commit, SourceSpec } from './source.ts';

export interface SourceResult {
  /** The repository's latest commit. */
  readonly commit: Commit;
  /** What its deployment changed; null if there was nothing to deploy. */
  readonly changes: StackChanges | null;
  /** Only of a dry run, and only if priorities are in use. */
  readonly forecast?: Forecast;
}

export interface SourceMethods {
  /** Deploys the latest commit, and from then on each new one. If that commit fails, nothing changes. */
  'source.follow': {
    params: {
      stack: string;
      spec: SourceSpec;
      /** `X-Registry-Auth` values by registry. They are added to those of an earlier call. */
      registryAuth?: Readonly<Record<string, string>>;
      /** Only plans. */
      dryRun: boolean;
    };
    /** `images` are the main containers', as the files name them. */
    result: SourceResult & { readonly changes: StackChanges; readonly images: readonly string[] };
  };
  /** Polls now, and fails if the latest commit does. `force` deploys it even if it was applied, or history was rewritten. */
  'source.sync': { params: { stack: string; force: boolean }; result: SourceResult };
  /** Leaves the stack as it is. */
  'source.remove': { params: { stack: string; once?: string }; result: null };
}
