import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { DurationHistogram } from '../../../src/base/duration-stats.ts';
import { metricsText } from '../../../src/model/metrics-text.ts';
import { metricDefinitions } from '../../../src/model/metrics.ts';
import { projectRoot } from '../../../tools/imports/check.ts';
import { readLabels, readMetrics } from '../../support/metrics-text.ts';

describe('the table of metrics', () => {
  it('keeps the rules of names, but for those that are Docker’s', () => {
    for (const [name, { type, help, labels }] of Object.entries(metricDefinitions)) {
      assert.match(name, /^(swarmd?|process|nodejs)(_[a-z]+)+$/);
      for (const label of labels) assert.match(label, /^[a-z]+(_[a-z]+)*$/);
      assert.match(help, /^[\x20-\x7e]+\.$/, `${name}: a sentence in plain characters`);
      assert.doesNotMatch(help, /[\\|]/);
      if (type === 'histogram') assert.match(name, /_seconds$/);
      if (!name.startsWith('swarm_')) assert.equal(name.endsWith('_total'), type === 'counter', name);
    }
  });
});

it('the example alerts name metrics that exist', () => {
  const alerts = readFileSync(join(projectRoot, 'examples/prometheus/alerts.yml'), 'utf8');
  const names = [...new Set(alerts.match(/\bswarmd?_\w+/g))];
  assert.ok(names.length > 4);
  for (const name of names) assert.ok(Object.hasOwn(metricDefinitions, name), name);
});

describe('the text', () => {
  it('has what was measured, and nothing of what was not', () => {
    const text = metricsText({
      swarm_manager_leader: 1,
      swarm_manager_nodes: [
        [2, 'ready'],
        [0, 'down'],
      ],
      swarmd_raft_follower_lag_entries: [],
    });
    assert.equal(
      text,
      `# HELP swarm_manager_leader 1 if this manager is the leader.
# TYPE swarm_manager_leader gauge
swarm_manager_leader 1
# HELP swarm_manager_nodes Nodes of the cluster, by state.
# TYPE swarm_manager_nodes gauge
swarm_manager_nodes{state="ready"} 2
swarm_manager_nodes{state="down"} 0
`,
    );
  });

  it('gives any label back as it was', async () => {
    const special = fc.string({ unit: fc.constantFrom('\\', '"', '\n', 'n', ' ', '}', ',', '=', 'ü') });
    await fc.assert(
      fc.property(special, fc.string(), (service, slot) => {
        const text = metricsText({ swarmd_task_memory_bytes: [[5, service, slot, 'id']] });
        const [key = ''] = readMetrics(text).keys();
        const labels = readLabels(key.slice('swarmd_task_memory_bytes{'.length, -1));
        assert.deepEqual(labels, { service, slot, task: 'id' });
      }),
    );
  });

  it('adds up durations from the lowest bucket to the highest', () => {
    const durations = new DurationHistogram();
    for (const ms of [0, 1, 1.5, 7, 900, 20_000, -3]) durations.observe(ms);
    const values = readMetrics(metricsText({ swarmd_raft_log_write_seconds: durations.read() }));
    const below = (le: string): number | undefined =>
      values.get(`swarmd_raft_log_write_seconds_bucket{le="${le}"}`);
    assert.deepEqual(['0.001', '0.005', '0.01', '0.5', '1', '10', '+Inf'].map(below), [3, 4, 5, 5, 6, 6, 7]);
    assert.ok(Math.abs((values.get('swarmd_raft_log_write_seconds_sum') ?? 0) - 20.9095) < 1e-9);
  });
});
