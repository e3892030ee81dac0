/** One manager without an engine, with two stacks of process tasks, and Chromium beside it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, BrowserContextOptions } from 'playwright-core';
import type { IdentityTerms } from '../../../src/model/access/identity.ts';
import { waitFor } from '../../support/wait.ts';
import { startChromium, Visitor } from '../lib/browser.ts';
import { Daemon } from '../lib/daemon.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';

export const MARKUP = '<img src=x onerror=alert(1)><a href="javascript:alert(2)" data-injected>';
/** With a terminal escape, and a control that reverses the text after it. */
export const hostile = (place: string): string => `${place} ${MARKUP}\u001b[31m\u202egnp.exe`;
export const PASSWORD = 'hunter2-of-shop';
/** Every name and text of the second stack has its name. */
export const OTHER = 'payroll';

/** A task with a route runs once it listens. */
const WEB = 'console.log(process.argv[1]); net.createServer((one) => one.destroy()).listen(process.env.PORT)';

function stackFile(name: string, text: (place: string) => string, password: string): string {
  const web = {
    runtime: 'process',
    command: [process.execPath, '-e', WEB, text('printed')],
    environment: { PASSWORD: password, GREETING: text('variable') },
    configs: [{ source: 'page', target: 'page.html' }],
    secrets: ['key'],
    volumes: [{ source: 'data', target: 'data' }],
    deploy: { labels: { note: text('label'), link: 'javascript:alert(3)' } },
    'x-routes': [`${name}.test=80`],
  };
  const once = { restart_policy: { condition: 'none' } };
  return JSON.stringify({
    services: {
      web,
      broken: { runtime: 'process', command: [text('program')], deploy: once },
      report: { runtime: 'process', command: ['true'], deploy: { mode: 'replicated-job' } },
      // No node has an engine for it.
      waiting: { image: `${name}:1`, networks: ['back'] },
    },
    networks: { back: { labels: { note: text('network') } } },
    volumes: { data: {} },
    configs: { page: { content: text('content'), labels: { note: text('config') } } },
    secrets: { key: { file: 'key.txt', labels: { note: text('secret') } } },
  });
}

export class TwoStacks {
  bed!: TestBed;
  host!: Host;
  manager!: Daemon;
  browser!: Browser;
  origin = '';

  async start(): Promise<void> {
    this.bed = await makeTestBed({ hosts: 1 });
    const host = (this.host = this.bed.hosts[0] as Host);
    const manager = (this.manager = new Daemon(host, 'manager'));
    this.origin = `https://${host.address}:8378`;
    manager.readyTimeoutMs = 90_000;
    await manager.start(
      ...['init', '--advertise-addr', host.address, '--engine-host', 'none'],
      ...['--dashboard-addr', `${host.address}:8378`],
    );
    writeFileSync(join(host.directory, 'key.txt'), 'key');
    // On the manager's host, it also reaches what listens on loopback.
    [this.browser] = await Promise.all([
      startChromium(host),
      this.deploy('shop', stackFile('shop', hostile, PASSWORD)),
      this.deploy(
        OTHER,
        stackFile(OTHER, (place) => `${place}-of-${OTHER}`, OTHER),
      ),
    ]);
    for (const stack of ['shop', OTHER]) {
      await manager.waitForRunning(`${stack}_web`, 1, 90_000);
      await waitFor(
        'the failure',
        async () => (await manager.tasks(`${stack}_broken`))[0]?.status.error || false,
      );
    }
    await waitFor('the dashboard', async () => (await manager.call('info', {})).dashboard?.isServed);
  }

  async deploy(stack: string, text: string): Promise<void> {
    const file = join(this.host.directory, `${stack}.yml`);
    writeFileSync(file, text);
    await this.manager.run('stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', file, stack);
  }

  async newToken(name: string, terms: IdentityTerms): Promise<string> {
    return (await this.manager.call('identity.create', { name, ...terms })).token;
  }

  async newVisitor(options?: BrowserContextOptions): Promise<Visitor> {
    return await Visitor.open(this.browser, this.origin, options);
  }

  async stop(): Promise<void> {
    await this.browser?.close();
    this.manager?.destroy();
    this.bed?.remove();
  }
}
