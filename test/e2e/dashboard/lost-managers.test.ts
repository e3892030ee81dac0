/**
 * The dashboard in Chromium while a cluster of three managers is drained, and loses its leader, the page's own
 * manager and its quorum. The tests are one story, in one tab that is never reloaded.
 *
 * @needs hosts chromium
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Browser, Locator } from 'playwright-core';
import { waitFor } from '../../support/wait.ts';
import { startChromium, Visitor } from '../lib/browser.ts';
import { Daemon } from '../lib/daemon.ts';
import type { Machine } from '../lib/failover-bed.ts';
import { makeTestBed, type TestBed } from '../lib/hosts.ts';
import {
  apply,
  button,
  card,
  confirm,
  createToken,
  draftStack,
  editorText,
  follow,
  onPage,
  review,
  rows,
  shows,
  signIn,
} from './steps.ts';

const STACK = `services:
  worker:
    runtime: process
    command: [sleep, "86400"]
`;

let bed: TestBed;
let machines: readonly Machine[];
/** The manager that serves the page. */
let own: Machine;
let browser: Browser;
let ann: Visitor;
let loads = 0;

const originOf = ({ host }: Machine): string => `https://${host.address}:8378`;
const alert = (): Locator => ann.page.getByRole('alert');

/** Waits until all managers are ready and reachable, and returns the leader. */
function untilHealthy(): Promise<Machine> {
  return waitFor('three managers', async () => {
    const nodes = await own.daemon.call('node.list', {});
    const up = nodes.filter(
      ({ status, managerStatus }) => status.state === 'ready' && managerStatus?.reachable,
    );
    const leader = up.find(({ managerStatus }) => managerStatus?.leader)?.description.hostname;
    return up.length === 3 && machines.find(({ host }) => host.name === leader);
  });
}

before(async () => {
  bed = await makeTestBed({ hosts: 3 });
  machines = bed.hosts.map((host) => ({ host, daemon: new Daemon(host, 'node') }));
  for (const { daemon } of machines) daemon.readyTimeoutMs = 120_000;
  const [first, ...others] = machines as [Machine, Machine, Machine];
  const flags = ({ host }: Machine): string[] => [
    ...['--advertise-addr', host.address, '--engine-host', 'none'],
    ...['--dashboard-addr', '0.0.0.0:8378'],
  ];
  await first.daemon.start('init', ...flags(first));
  const { manager } = await first.daemon.call('cluster.tokens', { rotate: null });
  await Promise.all(
    others.map((one) =>
      one.daemon.start('join', ...flags(one), '--token', manager, `${first.host.address}:2377`),
    ),
  );
  own = first;
  const leader = await untilHealthy();
  own = machines.find((one) => one !== leader) as Machine;
  const service = ['--name', 'app', '--replicas', '3', '--runtime', 'process', 'sleep', '86400'];
  await own.daemon.run('service', 'create', '-d', ...service);
  const token = await createToken(own.daemon, 'ann', 'admin');
  browser = await startChromium(bed.client);
  await waitFor('the dashboard', () => bed.client.fetch(originOf(own), { args: ['-k'] }));
  ann = await Visitor.open(browser, originOf(own));
  await signIn(ann, token, '#/nodes');
  ann.page.on('load', () => loads++);
});
after(async () => {
  try {
    await browser.close();
  } finally {
    bed.remove();
  }
});

function step(name: string, steps: () => Promise<void>): void {
  test(
    name,
    onPage(() => ann, steps),
  );
}

async function scale(count: number): Promise<void> {
  await ann.visit('#/service/app');
  await button(ann, 'Scale').click();
  await ann.page.getByLabel('Number of tasks').fill(String(count));
  await confirm(ann, `Scale to ${count}`);
  await ann.sees(`${count} of ${count} tasks running`);
}

step('a drain moves the tasks as its forecast says', async () => {
  const [task] = await own.daemon.waitForRunning('app', 3, 60_000);
  const node = await own.daemon.call('node.inspect', { ref: task?.nodeId ?? '' });
  await follow(ann, node.description.hostname);
  await button(ann, 'Drain').click();
  const move = await rows(ann.page.getByRole('dialog'), 'app.1', 'moves to').innerText();
  const [, target = ''] = /moves to (\S+)/.exec(move) ?? [];
  await shows(
    ann.page.getByRole('code'),
    `swarmd node update --availability drain ${node.description.hostname}`,
  );
  await confirm(ann, 'Drain');
  await ann.sees('The drain is complete');
  await ann.visit('#/nodes');
  await ann.page
    .getByRole('group', { name: `Tasks on ${target}` })
    .getByRole('link', { name: 'app.1 running' })
    .waitFor();
  await follow(ann, node.description.hostname);
  await button(ann, 'Activate').click();
  await confirm(ann, 'Activate');
  await button(ann, 'Drain').waitFor();
});

step('when the leader is killed, the page shows it and changes go on', async () => {
  await ann.visit('#/');
  // An election may have made the page's manager the leader. It hands over when it stops.
  const leader = await waitFor('another leader', async () => {
    const found = await untilHealthy();
    if (found !== own) return found;
    await own.daemon.stop();
    await own.daemon.start('daemon');
    return undefined;
  });
  await leader.daemon.kill();
  await shows(
    ann.page.getByRole('region', { name: 'Findings' }),
    new RegExp(`${leader.host.name}.*(unreachable|down)`),
  );
  await scale(4);
  await leader.daemon.start('daemon');
  await untilHealthy();
});

step('when its own manager is killed, the page says so, and catches up after the restart', async () => {
  await own.daemon.kill();
  await shows(alert(), 'Disconnected');
  await ann.page.getByRole('heading', { name: 'app', level: 1 }).waitFor();
  // The code of this page has not been loaded yet.
  await ann.visit('#/services');
  await shows(alert(), 'This page cannot be loaded');
  const { daemon } = machines.find((one) => one !== own) as Machine;
  await waitFor('a change elsewhere', () => daemon.run('service', 'scale', '-d', 'app=2'));
  await own.daemon.start('daemon');
  await follow(ann, 'app');
  await ann.sees('2 of 2 tasks running');
  await alert().filter({ hasText: 'Disconnected' }).waitFor({ state: 'detached' });
  await untilHealthy();
});

step('a lost quorum is said plainly, and an edit applies once it is back', async () => {
  await draftStack(ann, 'batch', STACK);
  await review(ann);
  await button(ann, 'Apply').click({ trial: true });
  const others = machines.filter((one) => one !== own);
  await Promise.all(others.map(({ daemon }) => daemon.kill()));
  await shows(alert(), /The cluster has no leader.*majority of the managers/);

  const tab = await ann.page.context().newPage();
  await tab.goto(`${originOf(own)}/#/services`);
  await button(ann, 'Apply').click();
  await shows(tab.getByRole('main'), /does not have a leader.*majority of the managers/);
  await shows(card(ann, 'Apply').getByRole('alert'), 'The cluster has no leader');
  await button(ann, 'Back').click();
  assert.equal(await editorText(ann), STACK);
  await button(ann, 'Review').click();

  await Promise.all(others.map(({ daemon }) => daemon.start('daemon')));
  await untilHealthy();
  await tab.getByRole('link', { name: 'app', exact: true }).waitFor();
  await apply(ann);
  await ann.sees('Revision 1 is deployed');
  await alert().first().waitFor({ state: 'detached' });
});

step('the page was never reloaded, had no fault and did not leave its origin', async () => {
  assert.equal(loads, 0);
  await ann.close();
});
