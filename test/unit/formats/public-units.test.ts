/** Every public example is planned by the managers, and is the same stack as the compose file that is printed for it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { readManifests } from '../../../src/stacks/formats/detect.ts';
import { convertToCompose, loadManifests } from '../../../src/stacks/formats/load.ts';
import { connectApi } from '../../../src/http/client.ts';
import { startApiNode } from '../../support/api-node.ts';
import { publicUnits } from '../../support/fixtures/public-units.ts';
import { load } from '../../support/fixtures/stack-files.ts';
import { readData } from '../../support/shared-data.ts';

const byName = (specs: readonly { name: string }[]) => new Map(specs.map((spec) => [spec.name, spec]));

for (const format of ['kubernetes', 'marathon'] as const) {
  const units = publicUnits(format, readData);
  test(`${format}: nine in ten are planned, and convert to compose`, {
    skip: units.size === 0,
  }, async (t) => {
    const node = await startApiNode();
    t.after(() => node.close());
    const api = connectApi(`unix://${node.socketPath}`);
    t.after(() => api.close());
    const refused: string[] = [];
    for (const [unit, sources] of units)
      await t.test(unit, async () => {
        let manifests, plan;
        try {
          manifests = readManifests(sources) ?? assert.fail('taken for a compose file');
          plan = loadManifests(manifests, 'store');
        } catch (error) {
          if (!(error instanceof SwarmdError)) throw error;
          assert.match(error.message, /\.(ya?ml|json):\d+: /);
          refused.push(unit);
          return;
        }
        assert.equal(manifests.format, format);
        const { text, warnings } = convertToCompose(manifests, null);
        assert.deepEqual(
          warnings.filter((one) => !one.includes('values of secrets')),
          [],
        );
        const again = load(text, { stack: 'store' });
        for (const kind of ['services', 'networks', 'secrets', 'configs'] as const)
          assert.deepEqual(byName(again[kind]), byName(plan[kind]));
        // What the files expect the cluster to have.
        for (const kind of ['secret', 'config'] as const)
          for (const name of plan.external[`${kind}s`])
            if (![...node.log.store.all(kind)].some(({ spec }) => spec.name === name))
              await api.call(
                `${kind}.create`,
                { spec: { name, labels: {}, data: btoa('x') } },
                { signal: t.signal },
              );
        const target = { stack: 'store', definition: toDefinition(plan), revision: null, prune: false };
        const { changes } = await api.call('stack.plan', target, { signal: t.signal });
        assert.equal(changes.filter(({ kind }) => kind === 'service').length, plan.services.length);
      });
    assert.ok(refused.length <= units.size / 10, `refused: ${refused.join(', ')}`);
  });
}
