/** `service inspect --pretty` shows what a service was given. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestCli } from '../../support/cli.ts';

test('the summary of a service names its secrets, configs, networks and settings', async () => {
  const cli = new TestCli();
  cli.stdin = 'x';
  for (const kind of ['secret', 'config', 'network']) await cli.run(kind, 'create', `my-${kind}`);
  const flags = `--secret my-secret --config source=my-config,target=/etc/app --network name=my-network,alias=db
    --user app --workdir /srv --init --cap-add NET_ADMIN --sysctl net.core.somaxconn=9 --ulimit nofile=1:2
    --log-driver local --log-opt max-file=2 --health-cmd true --health-retries 4
    --placement-pref spread=node.labels.zone --replicas-max-per-node 2 --when-cut-off stop --rebalance on
    --anti-affinity label=a,required=false --limit-memory 1g --memory-swap -1 --restart-window 1m --dns-search a.b`;
  const created = await cli.run('service', 'create', '-d', '--name', 'web', ...flags.split(/\s+/), 'nginx');
  assert.equal(created.stderr, '');
  const { stdout } = await cli.run('service', 'inspect', '--pretty', 'web');
  const lines = stdout.split('\n').map((line) => line.replace(/: +/, ': '));
  for (const line of [
    'Secrets: my-secret',
    'Configs: my-config (as /etc/app)',
    'Networks: my-network (alias db)',
    'User: app',
    'Directory: /srv',
    'Init: true',
    'Capabilities added: CAP_NET_ADMIN',
    'Sysctls: net.core.somaxconn=9',
    'Ulimits: nofile=1:2',
    'Log driver: local (max-file=2)',
    'Health check: true (retries 4)',
    'Preferences: spread=node.labels.zone',
    'Max per node: 2',
    'When cut off: stop',
    'Affinities: away from label a (preferred)',
    'Swap: unlimited',
    'Restart window: 1m',
    'DNS search: a.b',
  ])
    assert.ok(lines.includes(line), `${line} is missing from:\n${stdout}`);
  assert.match(stdout, /Rebalance: +max_moves=1/);
  assert.doesNotMatch(stdout, /Restart attempts|Stop grace|TTY/);
});
