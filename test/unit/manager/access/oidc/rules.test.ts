/** The pure rules of sign-in: names, groups, roles, and what anonymous clients may call and how often. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { parseGroupMapping } from '../../../../../src/cli/commands/access/oidc-actions.ts';
import {
  SIGN_IN_BYTES_MAX,
  SIGN_IN_CALLS,
  SIGN_IN_CALLS_PER_ADDRESS,
  SignInLimits,
} from '../../../../../src/http/access/sign-in-limits.ts';
import { isComplete, personOf } from '../../../../../src/manager/access/oidc/claims.ts';
import { anonymousCaller } from '../../../../../src/model/access/caller.ts';
import { authorityOfGroups, coversAuthority } from '../../../../../src/model/access/oidc.ts';
import { isPermitted, contracts } from '../../../../../src/model/access/permissions.ts';

it('an anonymous client may only sign in', () => {
  const open = Object.keys(contracts).filter((name) => isPermitted(anonymousCaller(''), name));
  assert.deepEqual(open, ['oidc.status', 'oidc.begin', 'oidc.finish', 'oidc.exchange']);
});

it('a name that a person can choose differs from every address and from that of anybody else', () => {
  const nameOf = (subject, ...sources) => personOf(subject, sources, 'groups').name;
  const chosen = { preferred_username: 'ann@example.com\u001b' };
  assert.match(nameOf('1', chosen), /^ann_example.com_~\w{12}$/);
  assert.notEqual(nameOf('1', chosen), nameOf('2', chosen));
  assert.match(nameOf('1', { email_verified: true }, { email: 'ann@example.com' }), /^1~/);
  assert.match(nameOf('1', { email: 'local', email_verified: true }), /^1~/);
});

it('groups come from the first source that has the claim, by name or by path', () => {
  const groupsOf = (claim, ...sources) => personOf('1', sources, claim).groups;
  assert.deepEqual(groupsOf('groups', { groups: [] }, { groups: ['admins'] }), []);
  assert.deepEqual(groupsOf('realm.roles', {}, { realm: { roles: ['a', 7] } }), ['a']);
  assert.deepEqual(groupsOf('https://example.com/g', { 'https://example.com/g': 'a' }), ['a']);
  assert.equal(groupsOf('constructor.name', {}), null);
});

it('an address counts as a group only if the provider has verified that address', () => {
  const email = 'ann@example.com';
  const counts = (claim, ...sources) => personOf('1', sources, claim).groups?.includes(email);
  for (const flag of ['email_verified', 'xms_edov']) {
    for (const value of [true, 'true']) assert.equal(counts('email', { email, [flag]: value }), true);
    for (const value of [false, 'false', undefined, null, 0, '', []])
      assert.equal(counts('email', { email, [flag]: value }), false);
  }
  assert.equal(isComplete({ email }, 'email'), false);
  assert.equal(counts('email', { email }, { email, email_verified: true }), true);
  assert.equal(counts('email', { email }, { email: 'eve@example.com', email_verified: true }), false);
  assert.equal(counts('email', { email, email_verified: true }, { email, email_verified: false }), false);
  assert.equal(counts('profile.email', { profile: { email } }), false);
  assert.equal(counts('upn', { upn: email, email: email.toUpperCase(), email_verified: false }), false);
  assert.equal(counts('upn', { upn: email, email }), true);
  assert.equal(counts('groups', { groups: [email], email: 'eve@example.com', email_verified: false }), true);
});

it("a lower role's stacks do not widen a higher one's", () => {
  const mappings = ['a=viewer:x', 'b=viewer', 'cn=c,ou=g=deployer:y,z-*', 'd=operator'].map(
    parseGroupMapping,
  );
  const of = (...groups) => authorityOfGroups(mappings, groups);
  assert.deepEqual(of('a', 'b'), { role: 'viewer', stacks: null });
  assert.deepEqual(of('a', 'b', 'cn=c,ou=g'), { role: 'deployer', stacks: ['y', 'z-*'] });
  assert.equal(of('A'), null);
  assert.equal(coversAuthority(of('cn=c,ou=g'), of('b')), false);
  assert.equal(coversAuthority(of('d'), of('b')), true);
  for (const text of ['a', '=admin', 'a=root', 'a=viewer:'])
    assert.throws(() => parseGroupMapping(text), /invalid/);
});

it("anonymous clients' calls are limited in size, by address and overall", () => {
  const clock = new ManualClock();
  const limits = new SignInLimits(clock);
  const admitted = (count: number, from: (i: number) => string, bytes: number | string = 10): number => {
    let passed = 0;
    for (let i = 0; i < count; i++) {
      try {
        limits.admit(from(i), { 'content-length': String(bytes) });
        passed += 1;
      } catch (error) {
        assert.equal(error.code, 'RESOURCE_EXHAUSTED');
      }
    }
    return passed;
  };
  assert.equal(admitted(1, String, SIGN_IN_BYTES_MAX + 1) + admitted(1, String, 'undefined'), 0);
  assert.equal(
    admitted(1_000, () => 'one'),
    SIGN_IN_CALLS_PER_ADDRESS.burst,
  );
  assert.equal(admitted(1_000, String), SIGN_IN_CALLS.burst - SIGN_IN_CALLS_PER_ADDRESS.burst);
  clock.advance(1_000);
  assert.equal(
    admitted(1_000, () => 'one'),
    SIGN_IN_CALLS_PER_ADDRESS.perSecond,
  );
});
