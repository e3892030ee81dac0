/** A cluster with a default target, which can lose all its machines, and runs the commands that messages name. */
import assert from 'node:assert/strict';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { withDefault } from '../../../../../src/manager/controllers/backup-targets/default-target.ts';
import { withoutFormerMachines } from '../../../../../src/manager/controllers/backup-targets/recovery.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { localVolumes } from '../../../../../src/model/placement/local-volumes.ts';
import type { Placement, ServiceSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import type { BackupTarget } from '../../../../../src/model/volumes/objects.ts';
import { typeAt } from '../../../../support/fixtures/remedies.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { mount } from '../../../../support/fixtures/volume-site.ts';
import { source } from './fixtures.ts';

type Settings = Partial<ServiceSpec> & { readonly placement?: Partial<Placement> };

export const replicas = (count: number): Settings => ({ mode: { kind: 'replicated', replicas: count } });
export const pinnedTo = (node: string, ...more: string[]): Settings => ({
  labels: { [PROJECT_LABEL]: 'true' },
  placement: { constraints: [`node.id==${node}`, ...more] },
});

export class Site extends VolumeRig {
  constructor(nodes = ['n1', 'n2', 'n3']) {
    super();
    this.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    for (const id of nodes) this.join(id);
  }

  get target(): BackupTarget {
    return this.view.get('backupTarget', 'offsite') ?? assert.fail();
  }

  override join(id: string): void {
    super.join(id);
    this.changeNode(id, ({ description }) => ({ description: { ...description, featureLevel: LEVEL_0_4 } }));
  }

  /** Each of its volumes gets the id of its node as its content. */
  async add(name: string, sources: string[], { placement, ...rest }: Settings = {}): Promise<void> {
    const mounts = sources.map((one) => ({ ...mount(one), readOnly: one.startsWith('/') }));
    const task = makeTaskSpec({
      container: { mounts },
      placement: { volumeAffinity: 'required', ...placement },
    });
    this.cluster.create({ name, task, ...rest }, name);
    this.cluster.settle();
    for (const one of this.cluster.up(name))
      for (const volume of localVolumes(one))
        this.nodes.disk(one.nodeId).volumes.set(volume.name, one.nodeId);
    await this.pass(3_000);
  }

  async protect(): Promise<void> {
    const target = withDefault(this.view, this.target, { default: true }, this.cluster.nowMs);
    this.cluster.apply([put('backupTarget', target)]);
    await this.pass(40_000, 4_000);
  }

  /** Goes on with the node `a`, and returns the report's notes. */
  recover(): readonly string[] {
    const { view, cluster } = this;
    this.join('a');
    cluster.apply(Array.from(view.all('cluster'), (one) => put('cluster', recovering(one))));
    const origin = { source, target: 'offsite', backup: { at: 1, snapshot: 's' }, images: [], notes: [] };
    view.load(withoutFormerMachines(view.contents(), cluster.node('a'), origin, { uint32: () => 7 }));
    this.changeLeader();
    return this.target.recovery?.notes ?? [];
  }

  wait(): Promise<void> {
    return this.pass(150_000, 5_000);
  }

  /** For each running task of the services: `NODE:CONTENT`. */
  running(...services: string[]): string {
    return services
      .flatMap((name) => this.cluster.up(name).sort((a, b) => a.slot - b.slot))
      .map((task) => {
        const contents = localVolumes(task).map(({ name }) => this.nodes.disk(task.nodeId).volumes.get(name));
        return [task.nodeId, ...contents].join(':');
      })
      .join(' ');
  }

  type(command: string): Promise<string> {
    return typeAt(this, command);
  }
}
