/** The dashboard's server: what it answers, and to whom. */
import assert from 'node:assert/strict';
import { request } from 'node:http';
import { after, before, describe, it } from 'node:test';
import type { LogPiece, Overview, Page, ServicePage } from '../../../src/compat/dashboard/views.ts';
import type { Plan } from '../../../src/dashboard/views.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { NodeExplanation } from '../../../src/model/forecast.ts';
import { REQUEST_BYTES_MAX } from '../../../src/http/wire.ts';
import { TestStream } from '../../support/access/stream.ts';
import { aServiceSpec } from '../../support/fixtures/builders.ts';
import { type CliResult, TestCli } from '../../support/cli.ts';

const anExplanation: NodeExplanation = {
  nodeId: '',
  hostname: '',
  refusals: [],
  rank: null,
  serviceTasks: 0,
  allTasks: 0,
  failures: 0,
  avoided: false,
  unmetWishes: 0,
  branches: [],
};

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: string;
}

describe('swarmd dashboard', () => {
  const cli = new TestCli();
  let address: URL;
  let ended: Promise<CliResult>;

  before(async () => {
    cli.api.addService(aServiceSpec('web'));
    const printed = new Promise<string>((resolve) => {
      cli.onOutput = (text) => {
        const [found] = /http:\S+/.exec(text) ?? [];
        if (found !== undefined) resolve(found);
      };
    });
    ended = cli.run('dashboard', '--port', '0');
    address = new URL(await printed);
  });
  after(async () => {
    cli.interrupt.abort();
    assert.equal((await ended).exitCode, 0);
  });

  /** Asks as a browser does that has the token, but for what `headers` replace; undefined leaves one out. */
  const ask = (
    path: string,
    headers: Readonly<Record<string, string | undefined>> = {},
    method = 'GET',
    sent = '',
  ) =>
    new Promise<Answer>((resolve, reject) => {
      const all = { authorization: `Bearer ${address.hash.slice('#token='.length)}`, ...headers };
      const given = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
      const call = request(
        { host: '127.0.0.1', port: address.port, path, method, headers: given },
        (answer) => {
          let body = '';
          answer.setEncoding('utf8').on('data', (text: string) => {
            body += text;
          });
          answer.on('end', () => resolve({ status: answer.statusCode ?? 0, headers: answer.headers, body }));
        },
      );
      call.on('error', reject).end(sent);
    });

  it('shows the cluster to who has the address', async () => {
    const { status, body } = await ask('/api/overview');
    const { page, seen } = JSON.parse(body) as Page<Overview>;
    assert.equal(status, 200);
    assert.deepEqual(
      page.services.map(({ name, state, tasks }) => [name, state, tasks]),
      [['web', 'running', '1/1']],
    );
    assert.equal((await ask(`/api/overview?seen=${seen}`)).status, 204, 'nothing is new');

    const service = JSON.parse((await ask(`/api/service/${page.services[0]?.id}`)).body) as Page<ServicePage>;
    assert.deepEqual(
      service.page.tasks.map(({ name, node }) => [name, node?.name]),
      [['web.1', 'alpha']],
    );
  });

  it('shows output as text, without the control characters of terminals', async () => {
    const records = [{ atMs: 5, stream: 'stderr', line: '\u001b[31m<b>red</b>\u001b[0m' }] as const;
    const [task] = cli.api.tasks;
    assert.ok(task);
    const origin = { taskId: task.id, serviceId: task.serviceId, serviceName: 'web', slot: 1 };
    cli.api.logBatches = [
      { kind: 'lines', ...origin, nodeId: task.nodeId, hostname: 'alpha', position: '', records },
    ];
    const { body } = await ask(`/api/logs/${task.serviceId}`);
    assert.deepEqual(JSON.parse(body) as LogPiece, {
      from: 'web.1',
      lines: [{ atMs: 5, isError: true, text: '<b>red</b>' }],
    });
  });

  it('keeps data from who lacks the token', async () => {
    for (const authorization of [undefined, '', 'Bearer', 'Bearer x', `Bearer ${'0'.repeat(48)}`]) {
      const { status, body } = await ask('/api/overview', { authorization });
      assert.equal(status, 401);
      assert.match(body, /Open the address/);
    }
  });

  it('answers to no name but that of this machine, and to no other page', async () => {
    const own = `127.0.0.1:${address.port}`;
    for (const host of [
      'evil.example',
      `evil.example:${address.port}`,
      '127.0.0.1.evil.example',
      '10.0.0.1',
    ]) {
      assert.equal((await ask('/api/overview', { host })).status, 421, host);
      assert.equal((await ask('/', { host })).status, 421, host);
    }
    for (const origin of ['http://evil.example', 'null', 'http://127.0.0.1:1', `https://${own}`]) {
      assert.equal((await ask('/api/overview', { origin })).status, 403, origin);
    }
    assert.equal((await ask('/api/overview', { origin: `http://${own}` })).status, 200);
    assert.equal((await ask('/api/overview', { host: 'localhost:9000' })).status, 200, 'forwarded by ssh');
  });

  it('reports what a task printed last before it failed, and what would make one schedulable', async () => {
    const sick = cli.api.addService(aServiceSpec('sick'));
    const lost = cli.api.addService(aServiceSpec('lost'));
    const status = { at: cli.api.nowMs, message: '', error: 'exit 1' };
    cli.api.tasks = cli.api.tasks.filter(({ serviceId }) => serviceId !== sick.id && serviceId !== lost.id);
    for (const service of [sick, lost])
      cli.api.put({ ...service, taskCounts: { running: 0, desired: 1, completed: 0 } });
    const { id: taskId } = cli.api.addTask(sick, { status: { ...status, state: 'failed' } });
    cli.api.addTask(lost, { nodeId: '', status: { ...status, state: 'pending', error: 'no suitable node' } });
    const records = (['starting', 'no such table', ''] as const).map(
      (line, i) => ({ atMs: i, stream: i === 1 ? 'stderr' : 'stdout', line }) as const,
    );
    const place = { nodeId: '', hostname: 'alpha', position: '' };
    cli.api.logBatches = [
      { kind: 'lines', taskId, serviceId: sick.id, serviceName: 'sick', slot: 1, ...place, records },
    ];
    const refusals = [{ filter: 'resources', reason: 'is full', help: 'add nodes' }];
    cli.api.explainedNodes = [{ ...anExplanation, hostname: 'alpha', refusals }];
    cli.api.index++;

    const { page } = JSON.parse((await ask('/api/overview')).body) as Page<Overview>;
    assert.deepEqual(
      page.findings.map(({ subjects, why, help }) => [subjects[0]?.name, why, help]),
      [
        ['lost', 'no suitable node', 'on alpha: is full; add nodes'],
        ['sick', 'exit 1; it printed last: no such table', 'its output may say more'],
      ],
    );
  });

  const action = async (step: 'plan' | 'apply', what: unknown): Promise<Answer> =>
    await ask(`/api/action/${step}`, {}, 'POST', typeof what === 'string' ? what : JSON.stringify(what));

  it('reports the effects of an action, and applies it as previewed', async () => {
    const { id } = cli.api.service('web');
    const move = { kind: 'create', from: '', to: 'alpha', reason: '' } as const;
    cli.api.forecast = {
      moves: [
        { ...move, service: 'web', name: 'web.2' },
        { ...move, service: 'other', name: 'other.1' },
      ],
      shortages: [{ service: 'other', wanted: 2, running: 1 }],
      settled: true,
      quorum: null,
    };
    const plan = JSON.parse((await action('plan', { kind: 'scale', id, count: 2 })).body) as Plan;
    assert.deepEqual([plan.confirm, plan.effects], ['Scale to 2', ['web.2 starts on alpha.']]);
    assert.equal(cli.api.service('web').taskCounts.desired, 1, 'nothing is changed yet');
    assert.equal((await action('apply', plan.action)).status, 204);
    assert.equal(cli.api.service('web').taskCounts.desired, 2);

    const again = await action('apply', plan.action);
    assert.equal(again.status, 412, 'the service is another one than was seen');
    assert.match(again.body, /service web was modified concurrently/);
  });

  it('drains and activates nodes', async () => {
    const { id } = cli.api.addNode('beta');
    for (const [kind, availability] of [
      ['drain', 'drain'],
      ['activate', 'active'],
    ] as const) {
      const plan = JSON.parse((await action('plan', { kind, id })).body) as Plan;
      assert.equal((await action('apply', plan.action)).status, 204);
      assert.equal(cli.api.nodes.find((node) => node.id === id)?.spec.availability, availability);
    }
  });

  it('rejects invalid and unauthorized actions', async () => {
    const { id } = cli.api.service('web');
    const wrong = [
      '',
      '{',
      'null',
      { kind: 'remove', id },
      { kind: 'scale', id, count: -1 },
      'x'.repeat(5_000),
    ];
    for (const body of wrong) assert.equal((await action('apply', body)).status, 400, JSON.stringify(body));
    const restart = JSON.stringify({ kind: 'restart', id });
    assert.equal(
      (await ask('/api/action/apply', { authorization: 'Bearer x' }, 'POST', restart)).status,
      401,
    );
    assert.equal(
      (await ask('/api/action/apply', { origin: 'http://evil.example' }, 'POST', restart)).status,
      403,
    );
    assert.equal((await ask('/api/action/apply')).status, 405);
  });

  it('takes no other methods', async () => {
    for (const method of ['POST', 'PUT', 'DELETE', 'OPTIONS']) {
      assert.equal((await ask('/api/overview', {}, method)).status, 405, method);
    }
  });

  it('serves its own files only, to a page that can run nothing else', async () => {
    const { headers, body } = await ask('/', { authorization: undefined });
    const policy = String(headers['content-security-policy']);
    assert.match(policy, /default-src 'none'.*script-src 'self'/);
    assert.doesNotMatch(policy, /unsafe|\*|http/);
    assert.doesNotMatch(body, /<script>|\son\w+=|style=/);
    for (const path of [
      '/../server.ts',
      '/%2e%2e/server.ts',
      '/tsconfig.json',
      '/index.html',
      '/none.js',
      '/main.tsx',
      '/api/x',
    ]) {
      assert.equal((await ask(path)).status, 404, path);
    }
  });

  it('gives browsers every script that they are told to import, and lets them keep it', async () => {
    const paths = new Set(['/main.js']);
    for (const path of paths) {
      const { status, headers, body } = await ask(path, { authorization: undefined });
      assert.deepEqual([status, headers['content-type']], [200, 'text/javascript; charset=utf-8'], path);
      assert.match(String(headers['cache-control']), path === '/main.js' ? /^no-cache$/ : /immutable/);
      assert.equal((await ask(path, { 'if-none-match': String(headers['etag']) })).status, 304);
      for (const [, imported = ''] of body.matchAll(/(?:from|import\(?)\s*["'`]\.(\/[\w.-]+)["'`]/g))
        paths.add(imported);
    }
    assert.ok(paths.size > 1, 'pages are loaded lazily');
    assert.equal(
      (await ask('/main.js', { 'accept-encoding': 'br, gzip' })).headers['content-encoding'],
      'gzip',
    );
    assert.equal(
      (await ask('/main.js', { 'accept-encoding': 'gzip;q=0' })).headers['content-encoding'],
      undefined,
    );
  });

  it('gives each page a nonce of its own', async () => {
    const nonces = new Set();
    for (const path of ['/', '/callback?code=x']) {
      const { headers, body } = await ask(path);
      const [, nonce] = /name="csp-nonce" content="(\w{32})"/.exec(body) ?? [];
      assert.ok(String(headers['content-security-policy']).includes(`style-src 'self' 'nonce-${nonce}'`));
      assert.match(body, /name="served-by" content="command"/);
      nonces.add(nonce);
    }
    assert.equal(nonces.size, 2);
  });

  it('forwards the calls of pages, and no others', async () => {
    const call = async (method: string, sent = '{}', headers = {}) => {
      const { status, body } = await ask(`/swarmd/v1/${method}`, headers, 'POST', sent);
      return [status, JSON.parse(body).code ?? JSON.parse(body).spec.name];
    };
    assert.deepEqual(await call('service.inspect', '{"ref":"web"}'), [200, 'web']);
    assert.deepEqual(await call('service.inspect', '{"ref":"none"}'), [404, 'NOT_FOUND']);
    assert.deepEqual(await call('service.inspect', '{'), [400, 'INVALID_ARGUMENT']);
    assert.deepEqual(await call('info', ' '.repeat(REQUEST_BYTES_MAX + 1)), [429, 'RESOURCE_EXHAUSTED']);
    assert.deepEqual(await call('info', '{}', { authorization: undefined }), [401, 'UNAUTHENTICATED']);
    assert.deepEqual(await call('info', '{}', { origin: 'http://evil.example' }), [403, 'PERMISSION_DENIED']);
    assert.deepEqual(await call('info', '{}', { 'sec-fetch-site': 'same-site' }), [403, 'PERMISSION_DENIED']);
    assert.deepEqual(await call('no.such'), [404, 'NOT_FOUND']);
    for (const method of [
      'cluster.snapshot',
      'cluster.tokens',
      'cluster.unlock-key',
      'join-token.issue',
      'node.leave',
    ])
      assert.deepEqual(await call(method), [403, 'PERMISSION_DENIED'], method);
  });

  it('forwards streams to who has the token, and tells a page that lacks it', async () => {
    const url = `ws://${address.host}/swarmd/v1/service.logs`;
    const token = address.hash.slice('#token='.length);
    cli.api.logBatches = [];
    assert.deepEqual(await new TestStream(url, token, { ref: 'web' }).ended, {
      code: 1000,
      error: undefined,
    });
    for (const wrong of ['', 'x'])
      assert.equal((await new TestStream(url, wrong, { ref: 'web' }).ended).error?.code, 'UNAUTHENTICATED');
    await assert.rejects(new TestStream(url, token, {}, { origin: 'http://evil.example' }).ended, /403/);
    await assert.rejects(new TestStream(url, token, {}, { headers: { host: 'evil.example' } }).ended, /421/);
  });

  it('reports what the daemon refuses', async () => {
    assert.equal((await ask('/api/service/none')).status, 404);
    cli.api.failures.set('service.inspect', new SwarmdError('NO_LEADER', 'no manager leads now'));
    const { status, body } = await ask(`/api/service/${cli.api.service('web').id}`);
    assert.deepEqual([status, JSON.parse(body)], [503, { message: 'no manager leads now' }]);
  });
});

it('without a daemon the dashboard does not start', async () => {
  const cli = new TestCli();
  cli.api.failures.set('node.list', new SwarmdError('UNAVAILABLE', 'cannot connect'));
  const { exitCode, stderr } = await cli.run('dashboard', '--port', '0');
  assert.equal(exitCode, 1);
  assert.match(stderr, /cannot connect/);
});
