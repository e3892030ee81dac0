/** Sign-in against the real `oidc-provider`, with the manager's methods on a log in memory. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { after, beforeEach, describe, it } from 'node:test';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { identify } from '../../../../../src/manager/access/identity-records.ts';
import { callerTenures } from '../../../../../src/manager/state/tenures.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { RelyingParty } from '../../../../../src/manager/access/oidc/relying-party.ts';
import { PROVIDER_CALLS_MAX } from '../../../../../src/manager/access/oidc/discovered.ts';
import { featureTable, proposalRefusal } from '../../../../../src/manager/state/feature-levels.ts';
import { LOCAL_ADMIN, anonymousCaller } from '../../../../../src/model/access/caller.ts';
import {
  SIGN_IN_ATTEMPT_MS,
  SIGN_IN_MS,
  SIGN_INS_MAX,
  SIGN_INS_PER_PERSON_MAX,
} from '../../../../../src/model/access/oidc.ts';
import { heldSince } from '../../../../../src/model/access/tenure.ts';
import { issueApiCertificate } from '../../../../../src/pki/api-certificate.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import { aCluster } from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';
import { CLIENT_SECRET, TestProvider } from '../../../../support/oidc-provider.ts';
import { waitFor } from '../../../../support/wait.ts';

const { signal } = new AbortController();
const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: Date.now() });
const provider = await TestProvider.start();
const second = await TestProvider.start({ hasClaimsInIdToken: true });
after(() => [provider, second].forEach((one) => one.close()));
for (const { people } of [provider, second]) {
  people.set('1', {
    email: 'ann@example.com',
    email_verified: true,
    groups: ['all', 'shop', 'blog', 'other'],
  });
  people.set('2', { email: 'bob@example.com', email_verified: true, groups: ['all'] });
  people.set('3', {
    email: 'ann@example.com',
    email_verified: false,
    preferred_username: 'eve',
    groups: ['all'],
  });
  people.set('4', { email: 'dan@example.com', email_verified: true, groups: ['other'] });
  people.set('5', { email: 'fay@example.com', email_verified: true });
}

const groups = [
  { group: 'all', role: 'viewer' },
  { group: 'shop', role: 'deployer', stacks: ['shop-*'] },
  { group: 'blog', role: 'deployer', stacks: ['blog'] },
];
const ANONYMOUS = anonymousCaller('192.0.2.8');
const REDIRECT = 'http://127.0.0.1:4711/callback';
const refused = (message: RegExp) => ({ code: 'UNAUTHENTICATED', message });
let log: MemoryLog;
let context;

const call = (method, params = {}, caller = LOCAL_ADMIN) =>
  runMethod({ ...context, caller }, method, params, signal);
const set = (over = {}) =>
  call('oidc.set', {
    issuer: provider.issuer,
    clientId: 'swarmd',
    clientSecret: CLIENT_SECRET,
    groups,
    ...over,
  });
const begin = (redirectUri: string | null = REDIRECT) => call('oidc.begin', { redirectUri }, ANONYMOUS);
const finish = (params) => call('oidc.finish', params, ANONYMOUS);
const callerOf = (token: string) => identify(log.store, { kind: 'token', token }, '');

/** The parameters of `oidc.finish` after the person has been to the provider. */
async function visit(subject: string | null, at = provider) {
  at.subject = subject;
  const { ticket, url } = await begin();
  return { ticket, query: (await at.browse(url)).search };
}
const signIn = async (subject: string, at = provider) => await finish(await visit(subject, at));

async function start(featureLevel = 4): Promise<void> {
  log = new MemoryLog();
  log.nowMs = Date.now();
  const object = {
    ...aCluster(),
    id: 'c'.repeat(25),
    featureLevel,
    rootCertificatePem: authority.certificatePem,
  };
  log.apply([{ kind: 'create', table: 'cluster', object }]);
  context = apiContext(log);
  for (const one of [provider, second])
    Object.assign(one, {
      forged: null,
      signsWithUnknownKey: false,
      acceptsReplays: false,
      fault: null,
      habit: null,
    });
  await set();
}
beforeEach(() => start());

it('the audit log has each change of the provider, and never its client secret', async () => {
  await set({ clientSecret: 'another-planted-secret' });
  await call('oidc.unset');
  const { records } = await call('audit.list');
  assert.deepEqual(
    records.map(({ operation }) => operation),
    ['oidc.set', 'oidc.set', 'oidc.unset'],
  );
  assert.partialDeepStrictEqual(records[1].objects[0].fields, [{ path: ['clientSecret'], masked: true }]);
  for (const secret of [CLIENT_SECRET, 'another-planted-secret'])
    assert.ok(!JSON.stringify(records).includes(secret));
});

describe('a sign-in', () => {
  it('gives no role for an unverified address, from the ID token or the userinfo', async () => {
    for (const at of [provider, second]) {
      await set({
        issuer: at.issuer,
        groupsClaim: 'email',
        groups: [{ group: 'ann@example.com', role: 'admin' }],
      });
      assert.equal((await signIn('1', at)).role, 'admin');
      await assert.rejects(signIn('3', at), { code: 'PERMISSION_DENIED', message: /has not verified/ });
    }
  });

  it('gives the highest role with the stacks of its groups, and is recorded under the name', async () => {
    const { token, ...result } = await signIn('1');
    const granted = { name: 'ann@example.com', role: 'deployer', stacks: ['shop-*', 'blog'] };
    assert.deepEqual(result, { status: 'signed-in', ...granted, expiresAt: log.nowMs + SIGN_IN_MS });
    assert.partialDeepStrictEqual(callerOf(token), { ...granted, via: 'oidc' });
    const { caller, operation } = JSON.parse(log.batches.at(-1).at(-1).object.packed);
    assert.deepEqual([caller.name, caller.from, operation], ['ann@example.com', '192.0.2.8', 'oidc.finish']);
    assert.ok(!JSON.stringify(log.batches).includes(token));
  });

  it('works for a public client, with the groups in the ID token', async () => {
    await set({ issuer: second.issuer, clientId: 'public', clientSecret: '' });
    assert.equal((await signIn('2', second)).role, 'viewer');
  });

  it('by the device flow is pending until the person confirms', async () => {
    provider.subject = '2';
    const { ticket, url, device } = await begin(null);
    assert.ok(url.includes(device.userCode));
    assert.deepEqual(await finish({ ticket }), { status: 'pending' });
    await provider.browse(url);
    assert.equal((await finish({ ticket })).name, 'bob@example.com');
    await assert.rejects(finish({ ticket }), refused(/completed before/));
  });

  it('takes no unverified address for a name', async () => {
    assert.match((await signIn('3')).name, /^eve~[0-9a-f]{12}$/);
  });

  it("replaces the person's oldest one beyond the limit, and their expired ones", async () => {
    const bob = await signIn('2');
    const tokens = [];
    for (let i = 0; i <= SIGN_INS_PER_PERSON_MAX; i++) tokens.push((await signIn('1')).token);
    assert.deepEqual(
      tokens.filter((token) => callerOf(token) === null),
      [tokens[0]],
    );
    assert.notEqual(callerOf(bob.token), null);
    log.nowMs += SIGN_IN_MS;
    await signIn('1');
    assert.equal(log.store.count('identity'), 2);
  });

  it("is refused at the cluster's limit until one expires, and all can be ended at once", async () => {
    await signIn('2');
    const [stored] = log.store.all('identity');
    const copy = (_, i) => ({
      kind: 'create',
      table: 'identity',
      object: { ...stored, id: `${i}`.padEnd(25, 'x') },
    });
    log.apply(Array.from({ length: SIGN_INS_MAX - 1 }, copy).slice(0, 2_500));
    log.apply(Array.from({ length: SIGN_INS_MAX - 1 }, copy).slice(2_500));
    await assert.rejects(signIn('1'), { code: 'RESOURCE_EXHAUSTED' });
    log.nowMs += SIGN_IN_MS;
    await signIn('1');
    await call('oidc.unset');
    assert.equal(log.store.count('identity'), 0);
  });

  it('is ended by its owner, who cannot end anything else that way', async () => {
    const [ann, bob] = [await signIn('1'), await signIn('2')];
    await call('oidc.logout', {}, callerOf(ann.token));
    assert.deepEqual([callerOf(ann.token), callerOf(bob.token).name], [null, 'bob@example.com']);
    await assert.rejects(call('oidc.logout'), { code: 'FAILED_PRECONDITION' });
    await assert.rejects(call('oidc.logout', {}, ANONYMOUS), { code: 'PERMISSION_DENIED' });
  });
});

describe('nobody is let in', () => {
  const rejects = async (attempt: Promise<unknown>, error: object) => {
    await assert.rejects(attempt, error);
    assert.equal(log.store.count('identity'), 0);
  };

  it('without a mapped group, or after declining', async () => {
    await rejects(signIn('4'), {
      code: 'PERMISSION_DENIED',
      message: /dan@example.com has no role.*\(other\)/,
    });
    await rejects(signIn('5'), { code: 'PERMISSION_DENIED', message: /sent no claim "groups"/ });
    await rejects(finish(await visit(null)), refused(/access_denied/));
  });

  for (const [claim, value] of Object.entries({
    iss: 'https://other.example',
    aud: 'other',
    exp: 1,
    nonce: 'other',
  })) {
    it(`with an ID token whose ${claim} is wrong`, async () => {
      provider.forged = { [claim]: value };
      await rejects(signIn('1'), refused(RegExp(`"${claim}"`)));
    });
  }

  it('with an ID token that another key signed, in either flow', async () => {
    provider.signsWithUnknownKey = true;
    await rejects(signIn('1'), refused(/signature/));
    const { ticket, url } = await begin(null);
    await provider.browse(url);
    await rejects(finish({ ticket }), refused(/signature/));
  });

  it("with another person's userinfo", async () => {
    provider.forged = { sub: '2' };
    await rejects(signIn('1'), refused(/"sub"/));
  });

  it("with another attempt's code, even under the right state", async () => {
    const [own, stolen] = [await visit('4'), await visit('1')];
    await rejects(finish({ ...own, query: stolen.query }), refused(/"state"/));
    const query = new URLSearchParams(own.query);
    query.set('code', new URLSearchParams(stolen.query).get('code'));
    await rejects(finish({ ...own, query: query.toString() }), refused(/invalid_grant/));
  });

  it('with a ticket that is late, changed, or of another cluster', async () => {
    const params = await visit('1');
    for (const ticket of ['', 'x', `A${params.ticket}`, params.ticket.slice(0, -4)])
      await rejects(finish({ ...params, ticket }), refused(/not begun with this cluster/));
    log.nowMs += SIGN_IN_ATTEMPT_MS;
    await rejects(finish(params), refused(/in time/));
    await start();
    await rejects(finish(params), refused(/not begun with this cluster/));
  });

  it('a second time, even if the provider accepts the code again', async () => {
    await set({ issuer: second.issuer });
    second.acceptsReplays = true;
    const params = await visit('1', second);
    const results = await Promise.allSettled([finish(params), finish(params)]);
    const [{ value }, ...others] = results.filter(({ status }) => status === 'fulfilled');
    assert.deepEqual(others, []);
    await call('oidc.logout', {}, callerOf(value.token));
    await rejects(finish(params), refused(/completed before/));
  });

  it('through a redirect that leaves the machine', async () => {
    for (const uri of [
      'https://example.com/',
      'http://127.0.0.1.example.com/',
      'http://a@127.0.0.1/',
      `${REDIRECT}?a`,
      '',
    ])
      await rejects(begin(uri), { code: 'INVALID_ARGUMENT' });
  });

  it('by a mapping that was removed while the provider was asked', async () => {
    const params = await visit('2');
    await Promise.all([
      rejects(finish(params), { code: 'PERMISSION_DENIED' }),
      set({ groups: groups.slice(1) }),
    ]);
  });
});

describe('the settings', () => {
  it('end the sign-ins that they no longer support, and no others', async () => {
    const [ann, bob] = [await signIn('1'), await signIn('2')];
    const { token } = await call('identity.create', { name: 'ci', role: 'viewer' });
    const alive = () => [ann.token, bob.token, token].map((one) => callerOf(one) !== null);
    assert.equal((await set({ groups: [...groups, { group: 'blog', role: 'operator' }] })).endedSignIns, 0);
    assert.equal((await set({ groups: groups.slice(0, 2) })).endedSignIns, 1);
    assert.deepEqual(alive(), [false, true, true]);
    assert.equal((await set({ clientId: 'public' })).endedSignIns, 1);
    assert.deepEqual(alive(), [false, false, true]);
  });

  it('keep the secret for the same client only, and never show or record it', async () => {
    const without = { clientSecret: undefined };
    assert.equal((await set(without)).hasClientSecret, true);
    await signIn('1');
    const shown = JSON.stringify([await call('oidc.inspect'), [...log.store.all('audit')]]);
    for (const secret of [CLIENT_SECRET, log.store.get('provider', 'oidc').ticketKey])
      assert.ok(!shown.includes(secret));
    assert.equal((await set({ ...without, issuer: second.issuer })).hasClientSecret, false);
  });

  it('are checked, and bad ones change nothing', async () => {
    const { index } = log.store;
    for (const [over, message] of [
      [{ issuer: 'http://192.0.2.1' }, /https/],
      [{ issuer: `${provider.issuer}/.well-known/openid-configuration` }, /without \/.well-known/],
      [{ issuer: `${provider.issuer}/other` }, /not a usable OpenID Connect issuer/],
      [{ groups: [] }, /give 1 to/],
      [{ groups: [{ group: 'a', role: 'root' }] }, /role/],
      [{ groups: [{ group: 'a', role: 'deployer' }] }, /group a: a deployer needs/],
      [{ caPem: 'text' }, /no PEM certificate/],
    ])
      await assert.rejects(set(over), { message });
    assert.equal(log.store.index, index);
  });

  it('verify a provider with https by the given CA', async (t) => {
    const request = { name: 'provider', hosts: ['127.0.0.1'], unit: 'test', nowMs: Date.now() };
    const { certificatePem: cert, privateKeyPem: key } = await issueApiCertificate(authority, request);
    const secure = await TestProvider.start({ tls: { cert, key } });
    t.after(() => secure.close());
    await assert.rejects(
      set({ issuer: secure.issuer }),
      /certificate; give its CA to "swarmd oidc set --ca-file"/,
    );
    await set({ issuer: secure.issuer, caPem: authority.certificatePem });
    assert.ok((await begin(null)).url.startsWith(secure.issuer));
  });
});

describe('the habits of providers', () => {
  const refuse = (context, status: number, error: string) =>
    Object.assign(context, { status, body: { error } });
  async function signInByDevice(): Promise<string> {
    provider.subject = '2';
    const { ticket, url } = await begin(null);
    await provider.browse(url);
    return (await finish({ ticket })).name;
  }

  it('the page of the device flow may be named verification_url', async () => {
    provider.habit = ({ path, body }) => {
      if (path !== '/device/auth') return;
      Object.assign(body, {
        verification_url: body.verification_uri_complete,
        verification_uri: undefined,
        verification_uri_complete: undefined,
      });
    };
    assert.equal(await signInByDevice(), 'bob@example.com');
  });

  it('the device flow has PKCE where it is demanded', async () => {
    const sent = {};
    provider.habit = (context) => {
      Object.assign(sent, context.oidc?.body);
      if (context.path === '/device/auth' && !sent.code_challenge) refuse(context, 400, 'invalid_request');
    };
    assert.equal(await signInByDevice(), 'bob@example.com');
    assert.equal(hash('sha256', sent.code_verifier, 'base64url'), sent.code_challenge);
  });

  it('the secret moves to the header after one refusal', async () => {
    let refusals = 0;
    provider.habit = (context) => {
      if (context.oidc?.body?.client_secret === undefined) return;
      refusals += 1;
      refuse(context, 401, 'invalid_client');
    };
    assert.deepEqual(
      [await signInByDevice(), (await signIn('1')).role, refusals],
      ['bob@example.com', 'deployer', 1],
    );
  });

  it('listed scopes replace the usual ones until they are cleared', async () => {
    const asked = async () => new URL((await begin()).url).searchParams.get('scope');
    await set({ scopes: ['email', 'openid'] });
    assert.match(
      proposalRefusal(log.store, log.batches.at(-1), featureTable).message,
      /needs feature level 8/,
    );
    assert.deepEqual((await set()).scopes, ['email', 'openid']);
    assert.equal(await asked(), 'openid email');
    await assert.rejects(set({ scopes: ['a\nb'] }), /scopes: must be/);
    await set({ scopes: [] });
    assert.equal(await asked(), 'openid profile email groups');
    provider.habit = (context) => refuse(context, 400, 'invalid_scope');
    await assert.rejects(begin(null), /oidc set --scope/);
  });

  it('a refused userinfo is passed over only if the ID token decides the role', async () => {
    provider.habit = (context) => {
      if (context.path === '/me')
        refuse(context, 401, 'invalid_token').set('www-authenticate', 'Bearer error="invalid_token"');
    };
    provider.forged = { groups: ['all'] };
    assert.equal((await signIn('2')).role, 'viewer');
    for (provider.forged of [{}, { groups: ['ann@example.com'] }])
      await assert.rejects(signIn('2'), refused(/refuses to return the userinfo/));
  });

  it("an object counts only as Zitadel's roles", async () => {
    const groupsClaim = 'urn:zitadel:iam:org:project:roles';
    provider.forged = {
      groups: { shop: { granted: 'false' } },
      [groupsClaim]: { all: { 1: 'example.com' } },
    };
    await assert.rejects(signIn('5'), { code: 'PERMISSION_DENIED' });
    await set({ groupsClaim });
    assert.equal((await signIn('5')).role, 'viewer');
  });

  it('what cannot work is refused with its remedy', async () => {
    provider.forged = { _claim_names: { groups: 'src1' } };
    await assert.rejects(signIn('5'), /a link in place of their groups/);
    for (const listed of [['RS256'], ['HS256']]) {
      provider.habit = ({ body }) => {
        if (body?.issuer) body.id_token_signing_alg_values_supported = listed;
        if (body?.id_token) body.id_token = body.id_token.replace(/^[^.]*/, btoa('{"alg":"HS256"}'));
      };
      await set();
      await assert.rejects(signIn('1'), refused(/give it a signing key/));
    }
    second.habit = ({ body }) => (body.issuer += '/app/');
    await assert.rejects(set({ issuer: second.issuer }), /name for itself, http:\S+\/app\/$/);
  });
});

describe('a faulty provider', () => {
  it('gives a clear error, affects no token, and does not keep an admin from taking a role away', async () => {
    const [ann, bob] = [await signIn('1'), await signIn('2')];
    const params = await visit('1');
    for (const fault of [
      (request) => request.socket.destroy(),
      (_request, response) => response.writeHead(503).end(),
      (_request, response) => response.end(Buffer.alloc(2 ** 21)),
    ]) {
      provider.fault = fault;
      await assert.rejects(finish(params), {
        code: 'FAILED_PRECONDITION',
        message: /cannot use the identity provider/,
      });
    }
    await set({ groups: groups.slice(1) });
    assert.deepEqual([callerOf(ann.token).role, callerOf(bob.token)], ['deployer', null]);
    await assert.rejects(begin(), /cannot use the identity provider/);
    provider.fault = null;
    assert.equal((await finish(params)).status, 'signed-in');
  });

  it('that hangs, before or within its response, times out', async () => {
    for (const fault of [() => {}, (_request, response) => response.write('{')]) {
      provider.fault = fault;
      const discovery = RelyingParty.discover(log.store.get('provider', 'oidc'), 100);
      await assert.rejects(discovery, { code: 'TIMEOUT', message: /did not respond/ });
    }
  });

  it('holds up a bounded number of calls', async () => {
    await begin();
    const held = [];
    provider.fault = (request) => held.push(request.socket);
    const waiting = Promise.allSettled(Array.from({ length: PROVIDER_CALLS_MAX }, () => begin(null)));
    await waitFor('the requests', () => held.length === PROVIDER_CALLS_MAX, { everyMs: 1 });
    await assert.rejects(begin(null), { code: 'RESOURCE_EXHAUSTED' });
    for (const socket of held) socket.destroy();
    await waiting;
    await begin();
  });

  it('is not followed to another place, and must name itself', async () => {
    const before = second.requests;
    provider.fault = (request, response) =>
      response.writeHead(302, { location: second.issuer + request.url }).end();
    await assert.rejects(begin(), /not a usable/);
    assert.equal(second.requests, before);
    provider.fault = (_request, response) =>
      response.setHeader('content-type', 'application/json').end(JSON.stringify({ issuer: second.issuer }));
    await assert.rejects(begin(), /issuer does not match/);
  });
});

it('a person has held each stack since one of their groups has, whenever they sign in', async () => {
  await start(LEVEL_0_5);
  const firstMs = log.nowMs;
  log.nowMs += 1_000;
  await set({ groups: [...groups, { group: 'blog', role: 'deployer', stacks: ['wiki'] }] });
  log.nowMs += 1_000;
  const scoped = await signIn('1');
  await set({ groups: [...groups.slice(1), { group: 'blog', role: 'deployer', stacks: ['wiki'] }] });
  const tenures = callerTenures(log.store, callerOf(scoped.token));
  assert.deepEqual(
    ['shop-eu', 'blog', 'wiki', 'mail'].map((stack) => heldSince(tenures, stack)),
    [firstMs, firstMs, firstMs + 1_000, Infinity],
  );
});
