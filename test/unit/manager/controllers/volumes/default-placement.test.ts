/** The same events in two clusters, of which one has a default target. Their tasks must fare alike. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { withDefault } from '../../../../../src/manager/controllers/backup-targets/default-target.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { recovering } from '../../../../../src/manager/planning/replacement/recovery.ts';
import { N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { type Options, removeNode, specWith } from '../../../../support/fixtures/volumes.ts';

type Step = (rig: VolumeRig, options: Options) => unknown;

const KINDS: Record<string, Options> = {
  plain: {},
  preferred: { placement: { volumeAffinity: 'preferred' } },
  required: { placement: { volumeAffinity: 'required' } },
  global: { mode: { kind: 'global' }, placement: { constraints: ['node.id==n1'] } },
};

const lose: Step = (rig) => rig.setState(N1, 'down');
const remove: Step = (rig) => removeNode(rig.cluster, N1);
const down: Step = (rig) => rig.cluster.remove();
const up: Step = (rig, options) => rig.cluster.create(specWith(options));
const force: Step = ({ cluster, view }) => {
  cluster.apply([put('cluster', recovering(view.all('cluster')[0]))]);
  for (const task of cluster.up()) cluster.report(task, 'failed');
};
const loseOther: Step = (rig) => rig.setState(N3, 'down');

const STORIES: Record<string, Step[]> = {
  'a lost node that returns': [lose, (rig) => rig.setState(N1, 'ready'), (rig) => rig.setState(N2, 'down')],
  'a removed node': [lose, remove],
  'a drain': [(rig) => rig.cluster.setNode(N1, 'ready', 'drain')],
  scaling: [3, 0, 2].map(
    (count) =>
      (rig, { mode }) =>
        mode ?? rig.cluster.scale(count),
  ),
  'a removed volume': [down, (rig) => rig.call('volume.remove', { name: 'data', node: N1 }), up],
  'a pruned volume': [down, (rig) => rig.nodes.disk(N1).volumes.clear(), up],
  'a new service for the volume of a lost node': [down, lose, (rig) => up(rig, {})],
  'a forced cluster': [force],
  'a forced cluster without the node of the data': [
    (rig) => [lose, force].map((step) => step(rig, {})),
    remove,
  ],
  'a forced cluster without another node': [loseOther, force, (rig) => removeNode(rig.cluster, N3)],
  'a forgotten move': [
    (rig) => {
      rig.nodes.disk(N2).volumes.set('data', 'newer');
      for (const step of [lose, force]) step(rig, {});
    },
    (rig, { mode }) => mode ?? rig.run({ kind: 'accept', name: 'data', node: N2 }),
  ],
};

/** Where the tasks run after each step, and on what. */
async function play(steps: readonly Step[], options: Options, hasDefault: boolean): Promise<string[]> {
  const rig = new VolumeRig();
  const { cluster, view } = rig;
  rig.join(N1);
  up(rig, options);
  cluster.settle();
  rig.write('one');
  for (const id of [N2, N3]) rig.join(id);
  cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  const [target] = view.all('backupTarget');
  if (hasDefault)
    cluster.apply([put('backupTarget', withDefault(view, target, { default: true }, cluster.nowMs))]);
  await rig.pass(60_000, 20_000);
  assert.equal(view.count('volumeBackup'), Number(hasDefault));
  const seen: string[] = [];
  for (const step of steps) {
    await step(rig, options);
    await rig.pass(480_000, 80_000);
    seen.push(rig.seen());
  }
  return seen;
}

for (const [story, steps] of Object.entries(STORIES))
  for (const [kind, options] of Object.entries(KINDS))
    test(`${story}, with a ${kind} volume`, async () => {
      const expected = await play(steps, options, false);
      // A backup may have been restored on the absent node, which then has newer data.
      if (kind === 'required' && steps.includes(loseOther)) expected[1] = '';
      assert.deepEqual(await play(steps, options, true), expected);
    });
