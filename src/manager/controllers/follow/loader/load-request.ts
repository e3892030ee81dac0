/** What the `load-commit` process is given. */
import type { Planning, Remote } from '../../../calls/repositories.ts';
import type { SendRequest } from './bridge.ts';
import type { GitObjects } from '../git/git-objects.ts';

export interface LoadRequest extends Omit<Remote, 'credentials'> {
  /** Empty: only the name that the files give is read. */
  readonly stack: string;
  readonly commit: string;
  /** Absent: a project is only read. */
  readonly planning?: Pick<Planning, 'dryRun' | 'appliedDigest' | 'followsCommit' | 'job'>;
}

export interface LoadPorts {
  readonly objects: GitObjects;
  readonly request: SendRequest;
  /** For the archives of build contexts. */
  readonly directory: string;
}
