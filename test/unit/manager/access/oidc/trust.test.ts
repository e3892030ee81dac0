/** The exchange of CI jobs' tokens, with the manager's methods on a log in memory. */
import assert from 'node:assert/strict';
import { after, beforeEach, it } from 'node:test';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { identify, recordOf } from '../../../../../src/manager/access/identity-records.ts';
import { callerTenures } from '../../../../../src/manager/state/tenures.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { anonymousCaller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { heldSince } from '../../../../../src/model/access/tenure.ts';
import {
  CI_TOKENS_PER_RULE_MAX,
  namesAnOwner,
  TRUST_TTL_DEFAULT_MS,
  TRUST_TTL_MAX_MS,
} from '../../../../../src/model/access/trust.ts';
import { STACK_LABEL } from '../../../../../src/model/meta.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import { newKey, startIssuer, SUBJECT } from '../../../../support/ci-issuer.ts';
import { aCluster } from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';
import { makeService } from '../../../../support/fixtures/planner.ts';
import { TestProvider } from '../../../../support/oidc-provider.ts';

const { signal } = new AbortController();
const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: Date.now() });
const issuer = await startIssuer();
after(() => issuer.close());
let log: MemoryLog;
let context;

const call = (method, params = {}, caller = LOCAL_ADMIN) =>
  runMethod({ ...context, caller }, method, params, signal);
const claims = { repository: ['acme/shop'], ref: ['refs/heads/main', 'refs/tags/v*'] };
const set = (over = {}) =>
  call('trust.set', {
    name: 'shop',
    issuer: issuer.url,
    audience: 'prod',
    claims,
    role: 'deployer',
    stacks: ['shop'],
    ...over,
  });
const exchange = (idToken = issuer.token(), trust = 'shop') =>
  call('oidc.exchange', { trust, idToken }, anonymousCaller('192.0.2.8'));
const callerOf = ({ token }) => identify(log.store, { kind: 'token', token }, '');

function start(featureLevel: number): void {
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
  issuer.isDown = false;
}
beforeEach(async () => {
  start(8);
  await set();
});

it("a job gets the rule's role, stacks and lifetime, and the audit log names its subject", async () => {
  const idToken = issuer.token();
  const result = await exchange(idToken);
  const name = `shop:${SUBJECT}`;
  assert.partialDeepStrictEqual(callerOf(result), {
    name,
    role: 'deployer',
    stacks: ['shop'],
    expiresAt: log.nowMs + TRUST_TTL_DEFAULT_MS,
  });
  await call('oidc.logout', {}, callerOf(result));
  assert.equal(callerOf(result), null);
  const { records } = await call('audit.list');
  assert.deepEqual(
    records.map(({ operation, caller }) => [operation, caller.name]),
    [
      ['trust.set', 'local'],
      ['oidc.exchange', name],
      ['oidc.logout', name],
    ],
  );
  for (const secret of [idToken, result.token])
    assert.ok(!JSON.stringify([records, [...log.store.all('identity')]]).includes(secret));
});

it('a claim may match any of its patterns, and be a list, a number or a boolean', async () => {
  await exchange(issuer.token({ ref: 'refs/tags/v1.2', aud: ['other', 'prod'] }));
  await set({ claims: { project_id: ['22'], ref_protected: ['true'], groups: ['ops'] } });
  assert.ok(
    callerOf(await exchange(issuer.token({ project_id: 22, ref_protected: true, groups: ['a', 'ops'] }))),
  );
});

it('a token that fails a check is refused with the reason, and nothing is stored', async () => {
  const now = Math.floor(log.nowMs / 1_000);
  for (const [idToken, message] of [
    [issuer.token({ aud: 'staging' }), /does not allow "staging" as its audience/],
    [issuer.token({ aud: undefined }), /lacks the claim "aud"/],
    [issuer.token({ iss: `${issuer.url}/other` }), /its issuer ".*other" is not that of the rule/],
    [issuer.token({ exp: now - 120 }), /has expired/],
    [issuer.token({ exp: undefined }), /lacks the claim "exp"/],
    [issuer.token({ nbf: now + 120 }), /not valid yet/],
    [issuer.token({ repository: 'acme/shop2' }), /does not allow "acme\/shop2" as its claim "repository"/],
    [issuer.token({ ref: undefined }), /lacks the claim "ref"/],
    [issuer.token({ sub: undefined }), /no subject/],
    [issuer.token({}, { alg: 'HS256' }), /algorithm must be one of/],
    [issuer.token({}, { alg: 'none' }).replace(/[^.]+$/, ''), /algorithm must be one of/],
    [issuer.token({}, {}, newKey().privateKey), /not signed with a key that the issuer publishes/],
    [issuer.token({}, { kid: 'two' }), /not signed with a key that the issuer publishes/],
    ['', /not a JSON Web Token/],
  ])
    await assert.rejects(exchange(idToken), { code: 'UNAUTHENTICATED', message });
  await assert.rejects(exchange(issuer.token(), 'blog'), { code: 'NOT_FOUND' });
  assert.equal(log.store.count('identity'), 0);
});

it("a subject with GitHub's ids needs a pattern with ids, since the name may have a new owner", async () => {
  const sub = 'repo:acme@7/shop@42:ref:refs/heads/main';
  await set({ claims: { sub: ['repo:acme/*', 'repo:acme@8/*'] } });
  await assert.rejects(exchange(issuer.token({ sub })), /repo:acme@7\/shop@42/);
  await set({ claims: { sub: ['repo:acme@7/*'] } });
  assert.equal(callerOf(await exchange(issuer.token({ sub })))?.name, `shop:${sub}`);
});

it("a rule must name the jobs' owner", async () => {
  const github = 'https://token.actions.githubusercontent.com';
  const accepts = (text: string, url = github): boolean => {
    const [name, patterns] = text.split('=');
    return namesAnOwner({ issuer: url, claims: { [name]: patterns.split('|') } });
  };
  for (const text of [
    'repository=acme/*',
    'repository_owner_id=7',
    'sub=repo:acme/*',
    ...['sub=repo:acme@7/*', 'sub=repo:acme@*', 'sub=repo:acme@*/shop@*:ref:refs/heads/main'],
    `sub=${SUBJECT}`,
    'project_path=a/b|c/*',
  ])
    assert.ok(accepts(text), text);
  for (const text of [
    ...['ref=refs/heads/main', 'environment=prod', 'aud=prod', 'job_workflow_ref=acme/shared/x.yml@main'],
    ...[
      'repository=*',
      'repository=*/shop',
      'repository=acme*',
      'repository=acme/shop|*',
      'repository_id=7*',
    ],
    ...['sub=*', 'sub=repo:*', 'sub=repo:acme*', 'sub=repo:*:ref:refs/heads/main', 'sub=environment:prod'],
    // A stranger can name a branch `x@7/y`.
    ...['sub=repo:*@7/*', 'sub=repo:acme*@7/*', 'sub=repo:@*'],
  ])
    assert.ok(!accepts(text), text);
  assert.ok(!accepts('sub=repo:acme@*', 'https://ci.example'));
  assert.ok(accepts('sub=build-7', 'https://ci.example'));
  assert.ok(!accepts('sub=project_path:*', 'https://gitlab.com'));
  await assert.rejects(set({ claims: {} }), /would admit the jobs of anyone/);
});

it('invalid settings are refused, and leave the rule as it was', async () => {
  const before = await call('trust.list');
  for (const [over, message] of [
    [{ name: 'a:b' }, /invalid name/],
    [{ issuer: 'http://ci.example' }, /must be an https URL/],
    [{ issuer: 'nonsense' }, /must be an https URL/],
    [{ issuer: `${issuer.url}/` }, /it calls itself "http/],
    [{ issuer: `${issuer.url}/other` }, /has no metadata \(status 404\)/],
    [{ audience: '' }, /audience/],
    [{ claims: { repository: [] } }, /each needs a value/],
    [{ claims: { repository: 'acme/shop' } }, /claims/],
    [{ stacks: [] }, /needs at least one stack pattern/],
    [{ ttlMs: TRUST_TTL_MAX_MS + 1 }, /from 1 second to 8 hours/],
    [{ caPem: 'x' }, /no PEM certificate/],
  ])
    await assert.rejects(set(over), message);
  assert.deepEqual(await call('trust.list'), before);
});

it("a rule's change or removal ends its tokens and no others, also while the issuer is down", async () => {
  await set({ name: 'other' });
  const [own, other] = [await exchange(), await exchange(issuer.token(), 'other')];
  issuer.isDown = true;
  assert.equal((await set()).endedTokens, 0);
  assert.ok(callerOf(own));
  assert.equal((await set({ role: 'viewer' })).endedTokens, 1);
  assert.deepEqual([callerOf(own), callerOf(other)?.role], [null, 'deployer']);
  await assert.rejects(exchange(), /identity provider at .* status 503/);
  assert.deepEqual(await call('trust.remove', { name: 'other' }), { endedTokens: 1 });
  assert.equal(callerOf(other), null);
  issuer.isDown = false;
  assert.equal((await exchange()).role, 'viewer');
});

it('a rule that changes while a token is verified gives nothing', async () => {
  const pending = assert.rejects(exchange(), /was changed meanwhile/);
  await set({ claims: { repository: ['acme/blog'] } });
  await pending;
});

it("the provider of people's sign-ins has no say in the tokens of jobs", async (t) => {
  const provider = await TestProvider.start();
  t.after(() => provider.close());
  const result = await exchange();
  await call('oidc.set', {
    issuer: provider.issuer,
    clientId: 'public',
    groups: [{ group: 'a', role: 'viewer' }],
  });
  await call('oidc.unset');
  assert.ok(callerOf(result));
});

it('parallel jobs keep their tokens, the keys are read once, and expired tokens are deleted', async () => {
  issuer.requests.length = 0;
  const results = await Promise.all(Array.from({ length: 20 }, () => exchange()));
  assert.ok(results.every(callerOf));
  assert.deepEqual(issuer.requests, ['/.well-known/openid-configuration', '/keys']);
  log.nowMs += TRUST_TTL_DEFAULT_MS;
  for (const _ of [1, 2]) await exchange(issuer.token({ exp: log.nowMs / 1_000 + 300 }));
  assert.equal(log.store.count('identity'), 2);
});

it('a rule at its limit is refused, and others are not', async () => {
  const origin = { subject: SUBJECT, groups: [], trust: 'shop' };
  const fields = {
    name: 'n',
    kind: 'oidc',
    role: 'viewer',
    stacks: null,
    expiresAt: log.nowMs + 1,
    origin,
  } as const;
  for (let n = 0; n < CI_TOKENS_PER_RULE_MAX; n++)
    log.apply([{ kind: 'create', table: 'identity', object: recordOf(`${n}-`.padEnd(64, '0'), fields) }]);
  await assert.rejects(exchange(), { code: 'RESOURCE_EXHAUSTED' });
  await set({ name: 'other' });
  assert.ok(callerOf(await exchange(issuer.token(), 'other')));
});

it('a rule needs feature level 8', async () => {
  start(7);
  await assert.rejects(set(), /a trust rule needs feature level 8/);
});

it('a job has held each stack since its rule has', async () => {
  start(LEVEL_0_5);
  const firstMs = log.nowMs;
  await set();
  log.nowMs += 1_000;
  assert.equal('tenures' in (await set({ stacks: ['shop', 'blog'] })), false);
  log.nowMs += 1_000;
  const tenures = callerTenures(log.store, callerOf(await exchange()));
  assert.deepEqual([heldSince(tenures, 'shop'), heldSince(tenures, 'blog')], [firstMs, firstMs + 1_000]);
  assert.equal((await set({ stacks: ['shop', 'blog'] })).endedTokens, 0);
});

it('setting a rule again ends no token if its stacks were deployed first', async () => {
  start(LEVEL_0_5);
  const firstMs = log.nowMs;
  for (const stack of ['shop', 'blog-eu']) {
    const object = makeService(`${stack}_web`, { spec: { labels: { [STACK_LABEL]: stack } } });
    log.apply([{ kind: 'create', table: 'service', object }]);
  }
  log.nowMs += 1_000;
  const stacks = ['shop', 'blog-*'];
  await set({ stacks });
  const caller = callerOf(await exchange());
  log.nowMs += 1_000;
  assert.equal((await set({ stacks })).endedTokens, 0);
  assert.deepEqual(
    ['shop', 'blog-eu', 'blog-us'].map((stack) => heldSince(callerTenures(log.store, caller), stack)),
    [firstMs, firstMs, firstMs + 1_000],
  );
});

it('a rule from an earlier release has always held its stacks', async () => {
  const [cluster] = log.store.all('cluster');
  log.apply([
    {
      kind: 'update',
      table: 'cluster',
      object: { ...cluster, featureLevel: LEVEL_0_5 },
      expect: cluster.meta.version,
    },
  ]);
  const caller = callerOf(await exchange());
  assert.equal((await set()).endedTokens, 0);
  assert.equal(heldSince(callerTenures(log.store, caller), 'shop'), 0);
});
