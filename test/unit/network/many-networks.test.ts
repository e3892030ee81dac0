/** A node's first pod brings the networks of all stacks that it reaches. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { OverlayNetworks } from '../../../src/network/driver.ts';
import type { EngineNetwork, EngineNetworks } from '../../../src/model/network/engine-networks.ts';
import type { CommandRunner } from '../../../src/network/kernel/commands.ts';
import { iprouteExecutor } from '../../../src/network/kernel/iproute/executor.ts';
import { iprouteView } from '../../../src/network/kernel/iproute/view.ts';
import { ENGINE_WAIT_POLL_MS } from '../../../src/network/observe.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';
import { waitFor } from '../../support/wait.ts';

test('virtual IPs follow their tasks while the engine creates many networks', async (t) => {
  const created: EngineNetwork[] = [];
  const slow = Promise.withResolvers<void>();
  const engine: EngineNetworks = {
    async create(spec) {
      if (created.push({ ...spec, engineId: spec.name }) > 1) await slow.promise;
    },
    list: async () => [...created],
    connect: async () => 'connected',
    disconnect: async () => {},
    remove: async () => 'removed',
  };
  const commands: CommandRunner = async () => ({ exitCode: 0, stdout: '', stderr: '' });
  const scripts: string[] = [];
  const clock = new ManualClock();
  const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
  const capabilities = { mode: 'overlay', reason: '', features, missing: [], pathMtu: 1500 } as const;
  const networks = new OverlayNetworks(
    { nodeId: 'node-a', address: '192.0.2.1', capabilities },
    {
      ...{ engine, commands, clock, wireguard: null, logger: silentLogger },
      executor: iprouteExecutor(commands),
      view: iprouteView(commands),
      nft: { apply: async (script) => void scripts.push(script), close: async () => {} },
    },
  );
  t.after(() => {
    slow.resolve();
    return networks.close();
  });
  const app = network('app', 1);
  const services = [service('web', { virtualIps: [{ networkId: app.id, address: '10.0.1.100/24' }] })];
  networks.update(routing({ networks: [app], services }));
  await networks.synced;

  const all = [app, ...[2, 3, 4, 5, 6, 7].map((vni) => network(`s${vni}`, vni))];
  networks.update(routing({ networks: all, services }));
  await waitFor('the first new network', () => created.length > 1);
  const endpoints = [endpoint('web', 1, { on: [[app, '10.0.1.20']] })];
  networks.update(routing({ networks: all, services, endpoints }));
  await waitFor('the new backend', () => {
    clock.advance(ENGINE_WAIT_POLL_MS);
    return scripts.some((script) => script.includes('dnat to 10.0.1.20'));
  });
  assert.equal(created.length, 2);
});
