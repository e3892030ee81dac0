/**
 * Sessions, edits that meet, a flood of logs, and what pages of other origins can do, in Chromium.
 * @needs hosts chromium
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { streamProtocols } from '../../../src/http/wire.ts';
import { CLIENT_SECRET } from '../../support/oidc-provider.ts';
import { waitFor } from '../../support/wait.ts';
import { Visitor } from '../lib/browser.ts';
import {
  apply,
  button,
  draftStack,
  editorText,
  editStack,
  enterToken,
  review,
  reviewAndApply,
  signIn,
  typeText,
} from './steps.ts';
import { TwoStacks } from './two-stacks.ts';

const cluster = new TwoStacks();
let issuer: string;
let elsewhere: string;

before(async () => {
  await cluster.start();
  const program = join(import.meta.dirname, 'other-sites.ts');
  const sites = cluster.host.spawn([process.execPath, program, `${cluster.origin}/callback`], 'sites');
  [, issuer, elsewhere] = await waitFor(
    'the sites',
    () => /serving (\S+) (\S+)\n/.exec(sites.output()) ?? false,
  );
  await cluster.manager.call('oidc.set', {
    issuer,
    clientId: 'swarmd',
    clientSecret: CLIENT_SECRET,
    groups: [{ group: 'shop-team', role: 'deployer', stacks: ['shop*'] }],
  });
});
after(() => cluster.stop());

/** No node can run it, which does not matter for an edit. */
const stackText = (colour: string): string =>
  `services:\n  web:\n    image: web@sha256:${'0'.repeat(64)}\n    environment: [COLOUR=${colour}]\n`;
const variablesOf = async (stack: string): Promise<readonly string[]> =>
  (await cluster.manager.call('service.inspect', { ref: `${stack}_web` })).spec.task.container.env;
const endedDialog = ({ page }: Visitor) => page.getByRole('dialog', { name: 'Your session has ended' });
const PROVIDER = 'Continue with your identity provider';

async function signedIn(name: string, address?: string): Promise<Visitor> {
  const visitor = await cluster.newVisitor();
  await signIn(visitor, await cluster.newToken(name, { role: 'admin' }), address);
  return visitor;
}

test('a sign-in at the provider returns to the address, renews a session in place, and ends with signing out', async () => {
  const visitor = await cluster.newVisitor();
  const { page } = visitor;
  await visitor.visit('#/stack/shop?tab=tasks');
  await button(visitor, PROVIDER).click();
  await page.getByRole('heading', { name: 'shop', exact: true }).waitFor();
  assert.equal(page.url(), `${cluster.origin}/#/stack/shop?tab=tasks`);

  await draftStack(visitor, 'shop2', stackText('red'));
  await cluster.manager.call('identity.remove', { ref: 'ann@example.com' });
  await button(endedDialog(visitor), PROVIDER).click();
  await endedDialog(visitor).waitFor({ state: 'detached' });
  await reviewAndApply(visitor);
  assert.deepEqual(await variablesOf('shop2'), ['COLOUR=red']);

  const token = await page.evaluate(() => localStorage.getItem('token'));
  const whoami = async (): Promise<number> => {
    const args = ['-k', '--json', '{}', '-H', `Authorization: Bearer ${token}`];
    return (await cluster.host.fetch(`${cluster.origin}/swarmd/v1/whoami`, { args, timeoutMs: 60_000 }))
      .status;
  };
  assert.equal(await whoami(), 200);
  await page.getByRole('button', { name: /^Account/ }).click();
  await button(visitor, 'Sign out').click();
  await page.getByRole('heading', { name: 'Sign in' }).waitFor();
  assert.equal(await page.evaluate(() => localStorage.getItem('token')), null);
  assert.equal(await whoami(), 401);
  await visitor.close([issuer]);
});

test('a session that is revoked or expires during an edit says so, and the text is applied afterwards', async () => {
  const visitor = await signedIn('bob');
  await draftStack(visitor, 'blog', stackText('green'));
  await cluster.manager.call('identity.remove', { ref: 'bob' });
  await endedDialog(visitor).getByText('What you have typed is kept').waitFor();
  const token = await cluster.newToken('bob', { role: 'admin' });
  await enterToken(visitor, token);
  await endedDialog(visitor).waitFor({ state: 'detached' });
  assert.equal(await editorText(visitor), stackText('green'));
  await review(visitor);

  // A token that expired by itself at the right moment would depend on the machine's speed.
  const brief = await cluster.manager.call('identity.create', { name: 'brief', role: 'admin', ttlMs: 1_000 });
  await waitFor('the expiry', () => Date.now() > brief.identity.expiresAt);
  await button(visitor, 'Apply').click({ trial: true });
  await button(visitor, 'Apply').evaluate((apply: HTMLElement, expired) => {
    localStorage.setItem('token', expired);
    apply.click();
  }, brief.token);
  await endedDialog(visitor)
    .getByText(/expired/)
    .waitFor();
  await assert.rejects(variablesOf('blog'), { code: 'NOT_FOUND' });
  await enterToken(visitor, token);
  await apply(visitor);
  assert.deepEqual(await variablesOf('blog'), ['COLOUR=green']);
  await visitor.close();
});

test('the second of two people who edit a stack is told, overwrites nothing unawares, and keeps the text', async () => {
  await cluster.deploy('wiki', stackText('white'));
  const [first, second] = [await signedIn('carol'), await signedIn('dave')];
  await typeText(first, (await editStack(first, 'wiki')).replace('white', 'blue'));
  const text = (await editStack(second, 'wiki')).replace('white', 'pink');
  await typeText(second, text);
  await review(second);
  await reviewAndApply(first);

  await second.sees('carol deployed revision 2 while you were editing');
  assert.equal(await button(second, 'Apply').isDisabled(), true);
  await button(second, 'Show what changed').click();
  await second.page.getByRole('dialog').getByText('COLOUR').first().waitFor();
  await button(second, 'Close').click();
  await button(second, 'Back').click();
  await second.page.reload();
  await second.sees('carol deployed revision 2 while you were editing');
  assert.equal(await editorText(second), text);
  assert.deepEqual(await variablesOf('wiki'), ['COLOUR=blue']);

  await button(second, 'Continue from revision 2').click();
  await reviewAndApply(second);
  assert.deepEqual(await variablesOf('wiki'), ['COLOUR=pink']);
  await Promise.all([first.close(), second.close()]);
});

test('of a million log lines the page shows the last, says what it left out, and finds an early one', async () => {
  const gate = join(cluster.host.directory, 'gate');
  await cluster.host.run(['mkfifo', gate]);
  const script = `echo ready; cat ${gate}; seq -f 'line %.0f.' 1000000; exec sleep infinity`;
  await cluster.manager.run(
    ...'service create --detach --name flood --runtime process --'.split(' '),
    'sh',
    '-c',
    script,
  );
  const visitor = await signedIn('erin', '#/logs?service=flood');
  const { page } = visitor;
  const log = page.getByRole('log');
  await log.getByText('ready').waitFor();
  await cluster.host.run(['tee', gate]);
  await log.getByText('line 1000000.').waitFor({ timeout: 240_000 });
  await visitor.sees('950,001 older lines do not fit');
  assert.ok((await log.locator('time').count()) < 200, 'only the lines near the window are rendered');

  await page.reload();
  await log.getByText('line 1000000.').waitFor();
  await visitor.sees('are left out; a search includes them');
  await page.getByRole('searchbox', { name: 'Search the logs' }).fill('line 17.');
  await log.getByText('line 17.').waitFor();
  await visitor.sees(/^1 matching line$/);
  await visitor.close();
});

/** Runs in a page of another origin, which even knows the token. Returns what became of each attempt. */
async function attack({ origin, token, protocols }): Promise<Record<string, string>> {
  const url = `${origin}/swarmd/v1/service.remove`;
  const body = '{"ref":"shop_web"}';
  const outcome = (request: Promise<Response>): Promise<string> =>
    request.then(
      (response) => response.text(),
      () => 'refused',
    );
  const framed = (act: (frame: HTMLIFrameElement) => void): Promise<string> =>
    new Promise((resolve) => {
      const frame = document.body.appendChild(document.createElement('iframe'));
      frame.onload = () => resolve(frame.contentDocument === null ? 'refused' : 'readable');
      act(frame);
    });
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  return {
    fetch: await outcome(fetch(url, { method: 'POST', headers, body })),
    simpleFetch: await outcome(fetch(url, { method: 'POST', mode: 'no-cors', credentials: 'include', body })),
    read: await outcome(fetch(`${origin}/api/overview`, { credentials: 'include' })),
    socket: await new Promise((resolve) => {
      const socket = new WebSocket(`${origin.replace('http', 'ws')}/swarmd/v1/cluster.watch`, protocols);
      socket.onopen = () => resolve('open');
      socket.onerror = () => resolve('refused');
    }),
    form: await framed((frame) => {
      frame.contentWindow.name = 'target';
      const form = Object.assign(document.createElement('form'), {
        action: url,
        method: 'POST',
        target: 'target',
      });
      form.enctype = 'text/plain';
      form.append(
        Object.assign(document.createElement('input'), { name: '{"ref":"shop_web","once":"', value: '"}' }),
      );
      document.body.appendChild(form).submit();
    }),
    frame: await framed((frame) => (frame.src = `${origin}/#/services`)),
  };
}

/** `visitor` is signed in as an admin at `origin`. */
async function checkGuards(visitor: Visitor, origin: string): Promise<void> {
  await visitor.sees('shop_web');
  const token = await visitor.page.evaluate(() => localStorage.getItem('token'));
  // Tabs of their own, because the visitor's fails at any violation of the policy.
  const context = visitor.page.context();
  const [foreign, own] = [await context.newPage(), await context.newPage()];
  const { end } = await cluster.manager.call('audit.list', { limit: 1 });
  await foreign.goto(elsewhere);
  const outcomes = await foreign.evaluate(attack, { origin, token, protocols: streamProtocols(token) });
  for (const [way, outcome] of Object.entries(outcomes)) assert.equal(outcome, 'refused', way);
  const frames = foreign.frames().slice(1);
  assert.equal(frames.length, 2);
  for (const frame of frames) assert.match(frame.url(), /^chrome-error:/, 'no frame has the dashboard');
  assert.deepEqual((await cluster.manager.call('audit.list', { after: end })).records, []);
  assert.equal((await cluster.manager.call('service.inspect', { ref: 'shop_web' })).pendingDelete, false);

  const policy = (await own.goto(origin)).headers()['content-security-policy'];
  assert.match(policy, /^default-src 'none'; script-src 'self';/);
  assert.doesNotMatch(policy, /unsafe|\*|https?:/);
  const blocked = await own.evaluate(async (other) => {
    const violation = (act: () => unknown): Promise<string> =>
      new Promise((resolve) => {
        addEventListener('securitypolicyviolation', (event) => resolve(event.effectiveDirective), {
          once: true,
        });
        Promise.try(act).catch(() => {});
      });
    const script = document.createElement('script');
    script.append('document.body.dataset.ran = "yes"');
    return [
      await violation(() => (document.body.innerHTML = '<img src=x onerror=alert(1)>')),
      await violation(() => fetch(other)),
      await violation(() => (new Image().src = other)),
      await violation(() => document.body.append(script)),
      document.body.dataset['ran'] ?? 'not run',
    ];
  }, elsewhere);
  assert.deepEqual(blocked, [
    'require-trusted-types-for',
    'connect-src',
    'img-src',
    'require-trusted-types-for',
    'not run',
  ]);
  // As if markup had reached the page on the server.
  const headers = { 'content-type': 'text/html', 'content-security-policy': policy };
  const body = '<title>not run</title><script>document.title = "ran"</script>';
  await own.route('**/injected', (route) => route.fulfill({ headers, body }));
  await own.goto(`${origin}/injected`);
  assert.equal(await own.title(), 'not run');
  await visitor.close();
}

test("on a manager's port, other origins change and read nothing, and injected scripts do not run", async () => {
  await checkGuards(await signedIn('frank', '#/services'), cluster.origin);
});

test('the same holds for "swarmd dashboard"', async () => {
  const command = cluster.manager.follow(['dashboard', '--port', '0'], 'dashboard');
  const { origin, hash } = new URL(
    (await waitFor('its address', () => /(http:\S+)\s/.exec(command.output()) ?? false))[1],
  );
  const visitor = await Visitor.open(cluster.browser, origin);
  await visitor.visit(hash);
  await visitor.page.getByRole('link', { name: 'Services', exact: true }).click();
  await checkGuards(visitor, origin);
  await command.stop();
});
