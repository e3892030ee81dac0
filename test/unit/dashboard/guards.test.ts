/** Who may use a manager's dashboard port, where a sign-in may return, and what `swarmd dashboard` forwards. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { webRefusal } from '../../../src/http/web/front.ts';
import { checkedRedirect } from '../../../src/manager/access/oidc/redirect.ts';
import { isOperation, contracts, operationsWith } from '../../../src/model/access/permissions.ts';
import { readSources } from '../../../tools/imports/check.ts';

const OWN = 'https://swarmd.example.com';
const isAllowed = (method: string, headers: object, isBehindProxy = false): boolean =>
  webRefusal({ method, headers: { host: 'm1:8378', ...headers } }, { origins: [OWN], isBehindProxy }) ===
  null;

test('programs and its own pages are let through, and no other page', () => {
  assert.ok(isAllowed('POST', {}));
  for (const origin of ['https://m1:8378', OWN])
    assert.ok(isAllowed('POST', { origin, 'sec-fetch-site': 'same-origin' }));
  for (const origin of ['null', 'http://m1:8378', 'https://m1', `${OWN}.evil.example`, `${OWN}:1`])
    for (const method of ['GET', 'POST', 'OPTIONS']) assert.ok(!isAllowed(method, { origin }), origin);
});

test('another site may link to the page, but neither embed it nor post to it', () => {
  for (const site of ['cross-site', 'same-site']) {
    const from = (destination: string) => ({ 'sec-fetch-site': site, 'sec-fetch-dest': destination });
    assert.ok(isAllowed('GET', from('document')));
    assert.ok(!isAllowed('POST', from('document')));
    for (const destination of ['iframe', 'script', 'empty', 'websocket'])
      assert.ok(!isAllowed('GET', from(destination)));
  }
});

test("a plain port answers only to the proxy's name", () => {
  assert.ok(!isAllowed('GET', {}, true));
  for (const host of ['swarmd.example.com', 'swarmd.example.com:443'])
    assert.ok(isAllowed('POST', { host, origin: OWN }, true));
  assert.ok(!isAllowed('POST', { host: 'swarmd.example.com', origin: 'http://swarmd.example.com' }, true));
});

test('a sign-in returns only to the callback of a configured origin, or to loopback', () => {
  for (const uri of [`${OWN}/callback`, 'http://127.0.0.1:5000/callback'])
    assert.equal(checkedRedirect(uri, [OWN]), uri);
  assert.throws(() => checkedRedirect(`${OWN}/callback`), /on loopback/);
  for (const rest of [
    '/',
    '/callback/x',
    '/callback?to=x',
    '/callback#x',
    '.evil.example/callback',
    '@evil.example/callback',
    ':1/callback',
  ])
    assert.throws(() => checkedRedirect(OWN + rest, [OWN]), /--dashboard-url/, rest);
});

test('the command forwards the changes that pages make, and no others', () => {
  const code = readSources('src/dashboard/{browser,shared}/**/*.{ts,tsx}')
    .map(({ text }) => text)
    .join('\n');
  const kindsOf = { create: ['config', 'secret'], remove: ['config', 'network', 'secret'] };
  const built = [...code.matchAll(/call\(`\$\{\w+\}\.(\w+)`/g)].flatMap(([, verb]) =>
    verb === 'list' || verb === 'inspect' ? [] : kindsOf[verb].map((kind) => `${kind}.${verb}`),
  );
  const offered = code.match(/(?<=\boffer\(')\w+/g).map((verb) => `volume.${verb}`);
  const named = code.match(/(?<=(?<!useMay\w*\()['"])[a-z-]+\.[a-zA-Z-]+(?=['"])/g);
  // Its pages need no sign-in.
  const changes = [...new Set([...named, ...built, ...offered])].filter(
    (name) => isOperation(name) && contracts[name].effect !== 'read' && !name.startsWith('oidc.'),
  );
  assert.deepEqual(new Set(operationsWith('inDashboard')), new Set(changes));
});
