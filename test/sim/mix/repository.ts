/** The git repository that the stack may follow, and the builder of its commits. */
import { Readable } from 'node:stream';
// The leader imports this at its first build, which must take no real time.
import '../../../src/manager/controllers/images/builds.ts';
import { type Clock, sleep } from '../../../src/base/clock.ts';
import { LEVEL_0_5 } from '../../../src/base/feature-level.ts';
import { ok, refuse } from '../../../src/base/result.ts';
import type { LoadedCommit, Repositories } from '../../../src/manager/calls/repositories.ts';
import type { Identity } from '../../../src/model/access/identity.ts';
import { NEW_META } from '../../../src/model/meta.ts';
import type { SourceProblem, SourceSpec } from '../../../src/model/follow/source.ts';
import type { StackDefinition } from '../../../src/model/stack/definition.ts';

export const SOURCE: SourceSpec = {
  url: 'https://example.com/shop.git',
  branch: '',
  tag: '',
  composeFiles: [],
  envFiles: [],
  profiles: [],
  intervalMs: 10_000,
  credentials: '',
  prune: true,
  strict: false,
  resolveImage: 'never',
};

/** A deployer's source deploys only while the cluster knows the deployer's token. */
export const FOLLOWER: Identity = {
  id: 'ci',
  meta: NEW_META,
  name: 'ci',
  kind: 'token',
  role: 'deployer',
  stacks: null,
  expiresAt: null,
};

const EMPTY: SourceProblem = { reason: 'FetchFailed', message: 'no commit yet', commit: '' };

/** Every fifth push is forced. */
const FORCED_EVERY = 5;

export interface Build {
  readonly durationMs: number;
  readonly isBroken: boolean;
  /** How many more tries lose their builder, or find an image missing. */
  losses: number;
}

export class Repository {
  /** Newest first. */
  readonly commits: (LoadedCommit & { readonly build?: Build })[] = [];

  push(definition: StackDefinition, build?: Build): void {
    const id = String(this.commits.length).padEnd(40, 'f');
    this.commits.unshift({
      commit: { id, subject: 'Release' },
      definition,
      warnings: [],
      ...(build && { build }),
    });
  }

  /** A project's settings take turns with the number of its commits. */
  get settings(): Partial<SourceSpec> {
    return [{}, { allowForcePush: true }, { tag: 'v*' }][this.commits.length % 3] ?? {};
  }

  /** Whether a forced push has come after this commit. */
  #isRewritten(id: string): boolean {
    const number = this.commits.length - this.commits.findIndex(({ commit }) => commit.id === id);
    return Math.floor(number / FORCED_EVERY) < Math.floor(this.commits.length / FORCED_EVERY);
  }

  /** @param clock that of a manager's process, so that a build ends with it. */
  serve(clock: Clock): Repositories {
    return {
      head: async () => (this.commits[0] === undefined ? refuse(EMPTY) : ok(this.commits[0].commit.id)),
      load: async ({ spec: { project }, level = 0 }, stack, ancestor, signal, planning) => {
        const [latest] = this.commits;
        if (latest === undefined) return refuse(EMPTY);
        const [{ build }, commit] = [latest, { ...latest.commit, subject: 'Build' }];
        if (project === undefined || build === undefined) return ok(latest);
        await planning?.onCommit?.(commit);
        if (ancestor !== null && this.#isRewritten(ancestor))
          return refuse({ reason: 'HistoryRewritten', message: 'a forced push', commit: commit.id });
        // The leader checks the grant, although there is no image to build.
        await planning?.serve({ kind: 'build', builds: [] }, () => Readable.from([]), signal);
        planning?.onLog?.('building\n');
        await sleep(clock, build.durationMs, signal);
        const isImageLate = level >= LEVEL_0_5 && this.commits.length % 2 === 0;
        const loss = isImageLate ? 'ImageUnavailable' : 'BuildInterrupted';
        const reason = build.losses-- > 0 ? loss : build.isBroken ? 'BuildFailed' : null;
        if (reason !== null) return refuse({ reason, message: 'the build has ended', commit: commit.id });
        return ok({ ...latest, commit, ...(project.backup && { backup: { stack } }) });
      },
    };
  }
}
