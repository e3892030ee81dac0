/** A cluster in memory that `up` and the editor deploy to. */
import assert from 'node:assert/strict';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import {
  type Attachment,
  type Draft,
  EMPTY_DRAFT,
} from '../../../../src/dashboard/browser/pages/deploy/editor/draft.ts';
import { clusterOf, targetOptions } from '../../../../src/dashboard/browser/pages/deploy/loader/plan.ts';
import { readExport } from '../../../../src/dashboard/browser/pages/deploy/loader/reads.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { contracts } from '../../../../src/model/access/permissions.ts';
import type { ApiMethod, LeaderMethod } from '../../../../src/model/api.ts';
import { memoryFiles } from '../../../../src/projects/memory-files.ts';
import { readProject } from '../../../../src/projects/find.ts';
import { loadProject } from '../../../../src/projects/load.ts';
import { prepareProject } from '../../../../src/projects/prepare.ts';
import { targetOf } from '../../../../src/projects/target.ts';
import type { ApiCaller } from '../../../../src/projects/ports.ts';
import { StackCluster } from '../../../support/fixtures/stack-cluster.ts';

export const file = (name: string, text: string): Attachment => ({
  file: name,
  content: new TextEncoder().encode(text),
});

export function project(text: string, more: Partial<Draft> = {}): Draft {
  return { ...EMPTY_DRAFT, name: 'shop', sources: [{ file: 'stack.yml', text }], ...more };
}

export class EditedCluster extends StackCluster {
  /** Fails at any call that is not a read. */
  readonly reader = {
    call: async (method: ApiMethod, params: never): Promise<unknown> => {
      assert.equal(contracts[method].effect, 'read', method);
      if (method === 'info') return { nodeId: 'n1' };
      if (method === 'whoami') return LOCAL_ADMIN;
      return method === 'image.lookup' ? params : await this.call(method as LeaderMethod, params);
    },
  } as ApiCaller;

  constructor() {
    super(LEVEL_0_4);
  }

  async up(text: string, others: readonly Attachment[], isOnNode: boolean): Promise<void> {
    const cwd = '/srv/shop';
    const all = [file('compose.yaml', text), ...others];
    const files = memoryFiles(new Map(all.map((one) => [`${cwd}/${one.file}`, one.content])));
    const planner = {
      ...clusterOf(this.reader, []),
      files,
      cwd,
      env: {},
      ...(isOnNode && { onNode: { createDirectory: () => {} } }),
    };
    const found = await readProject(planner, { file: [], envFile: [], projectName: 'shop' });
    const { plan } = await prepareProject(planner, (await loadProject(planner, found)).plan);
    const existing = await this.reader.call('service.list', { stack: 'shop' });
    const options = { ...targetOptions(planner, { prune: false, updatesImages: true }), retry: true };
    await this.apply(await targetOf(planner, plan, existing, options));
  }

  async exported(): Promise<string> {
    return (await readExport(this.reader, 'shop')).text;
  }
}
