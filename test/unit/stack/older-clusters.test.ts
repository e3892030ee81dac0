/** What is omitted for a cluster that is being upgraded, and what must not be. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { omitNewerSettings } from '../../../src/compat/stacks/older-clusters.ts';
import { ManagedCli } from '../../support/fixtures/managed-cli.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const file = (keys: string): string => `services: {vpn: {image: v}, web: {image: w, ${keys}}}`;
const specs = (keys: string): readonly ServiceSpec[] => load(file(keys)).services;

for (const [keys, deployed, harm] of [
  ['ports: ["127.0.0.1:80:80"]', 'ports: ["80:80"]', /80:80\/tcp would be published on all addresses/],
  ['ports: ["127.0.0.1::80"]', 'ports: ["80"]', / 80\/tcp would be published on all addresses/],
  ['network_mode: "service:vpn"', '', /would bypass/],
  ['pull_policy: never', '', /could replace the local one/],
  ['deploy: {placement: {x-volume-affinity: required}}', '', /could move to an empty volume/],
] as const) {
  test(`${keys} is omitted only if the service already runs without it`, () => {
    assert.match(omitNewerSettings(specs(keys), 1).problems.join(), harm);
    const { services, warnings, problems } = omitNewerSettings(specs(keys), 1, specs(deployed));
    assert.deepEqual([services, problems], [specs(deployed), []]);
    assert.match(warnings.join(), /stack_web: .* is ignored until the cluster is at feature level/);
  });
}

test('another open port is no reason to open this one', () => {
  for (const other of ['81:80', '80:81', '80:80/udp']) {
    const { problems } = omitNewerSettings(
      specs('ports: ["127.0.0.1:80:80"]'),
      1,
      specs(`ports: ["${other}"]`),
    );
    assert.equal(problems.length, 1, other);
  }
});

test('a refused deployment creates nothing', async (t) => {
  const cli = await ManagedCli.start(t);
  cli.hidesLevel = true;
  cli.stdin = file('ports: ["127.0.0.1:80:80"]');
  const { exitCode, stderr } = await cli.run('stack', 'deploy', '-c', '-', 's');
  assert.match(stderr, /s_web: the address of a port needs feature level 2/);
  const { store } = cli.node.log;
  assert.deepEqual(
    [exitCode, store.count('service'), store.byName('network', 's_default')],
    [1, 0, undefined],
  );
});
