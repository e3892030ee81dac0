/** The git repository that the stack may follow. */
import { ok, refuse } from '../../../src/base/result.ts';
import type { LoadedCommit, Repositories } from '../../../src/manager/calls/repositories.ts';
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

const EMPTY: SourceProblem = { reason: 'FetchFailed', message: 'no commit yet', commit: '' };

export class Repository implements Repositories {
  readonly #commits: LoadedCommit[] = [];

  push(definition: StackDefinition): void {
    const id = String(this.#commits.length).padEnd(40, 'f');
    this.#commits.unshift({ commit: { id, subject: 'Release' }, definition, warnings: [] });
  }

  async head(): ReturnType<Repositories['head']> {
    const latest = await this.load();
    return latest.ok ? ok(latest.value.commit.id) : latest;
  }

  load(): ReturnType<Repositories['load']> {
    const [latest] = this.#commits;
    return Promise.resolve(latest === undefined ? refuse(EMPTY) : ok(latest));
  }
}
