/** The git repository that the stack may follow, and the builder of its commits. */
import { Readable } from 'node:stream';
// The leader imports this at its first build, which must take no real time.
import '../../../src/manager/controllers/images/builds.ts';
import { type Clock, sleep } from '../../../src/base/clock.ts';
import { LEVEL_0_5 } from '../../../src/base/feature-level.ts';
import { ok, refuse } from '../../../src/base/result.ts';
import type { LoadedCommit, Repositories } from '../../../src/manager/calls/repositories.ts';
import type { Identity } from '../../../src/model/access/identity.ts';
import type { PackedBuild } from '../../../src/model/images/builds.ts';
import { clusterReference } from '../../../src/model/images/reference.ts';
import type { NamedImage } from '../../../src/model/images/resolve.ts';
import { NEW_META } from '../../../src/model/meta.ts';
import type { SourceProblem, SourceSpec } from '../../../src/model/follow/source.ts';
import type { StackDefinition } from '../../../src/model/stack/definition.ts';
import { isUnpullable } from '../world/runtime.ts';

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

/** Every third commit of a project builds nothing. */
const BUILT_EVERY = 3;
export const BUILT_IMAGE = 'shop-app:latest';

function packedBuild(commit: string): PackedBuild {
  const lists = { tags: [], cacheFrom: [], cacheTo: [], extraHosts: [], secrets: [], ssh: [] };
  const maps = { args: { commit }, labels: {}, additionalContexts: {} };
  const recipe = {
    context: 'docker-image://app:1',
    dockerfile: '',
    noCache: false,
    pull: false,
    ...lists,
    ...maps,
  };
  return { label: 'build', image: BUILT_IMAGE, recipe, secrets: {}, bases: [], from: '' };
}

/** Gives the services with the usual image `built`, and a version that cannot be pulled an image of its own. */
export function withImages(definition: StackDefinition, built?: string): StackDefinition {
  const services = definition.services.map((spec) => {
    const { task } = spec;
    const image = isUnpullable(task) ? 'app:missing' : built;
    if (image === undefined || task.container.image !== 'app:1') return spec;
    return { ...spec, task: { ...task, container: { ...task.container, image } } };
  });
  return { ...definition, services };
}

export interface Build {
  readonly durationMs: number;
  readonly isBroken: boolean;
  /** How many more tries lose their builder, or find an image missing. */
  losses: number;
}

export class Repository {
  /** Newest first. */
  readonly commits: (LoadedCommit & { readonly definition: StackDefinition; readonly build?: Build })[] = [];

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
      load: async ({ spec: { project }, level = 0, at }, stack, ancestor, signal, planning) => {
        const latest = this.commits.find(({ commit }) => commit.id === (at ?? commit).id);
        if (latest === undefined) return refuse(EMPTY);
        const [{ build }, commit] = [latest, { ...latest.commit, subject: 'Build' }];
        if (project === undefined || build === undefined) return ok(latest);
        await planning?.onCommit?.(commit);
        if (ancestor !== null && this.#isRewritten(ancestor))
          return refuse({ reason: 'HistoryRewritten', message: 'a forced push', commit: commit.id });
        // The leader checks the grant, also if there is no image to build.
        const builds = this.commits.length % BUILT_EVERY === 0 ? [] : [packedBuild(latest.commit.id)];
        const built = await planning?.serve({ kind: 'build', builds }, () => Readable.from([]), signal);
        const [image] = (built ?? []) as readonly NamedImage[];
        await planning?.serve({ kind: 'log', text: 'building\n' }, () => Readable.from([]), signal);
        await sleep(clock, build.durationMs, signal);
        const isImageLate = level >= LEVEL_0_5 && this.commits.length % 2 === 0;
        const loss = isImageLate ? 'ImageUnavailable' : 'BuildInterrupted';
        const reason = build.losses-- > 0 ? loss : build.isBroken ? 'BuildFailed' : null;
        if (reason !== null) return refuse({ reason, message: 'the build has ended', commit: commit.id });
        const definition = withImages(latest.definition, image && clusterReference(BUILT_IMAGE, image.id));
        return ok({ ...latest, commit, definition, ...(project.backup && { backup: { stack } }) });
      },
    };
  }
}
