import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withAcmeSecrets } from '../../../../../src/manager/controllers/certificates/core/secrets.ts';

test("an older client's change of the CA does not remove the DNS provider", () => {
  const acme = { email: 'ops@example.com', directory: 'https://a.test' };
  const before = { meta: { version: 1 }, spec: { acme: { ...acme, dns: { provider: 'exec' } } } };
  const moved = withAcmeSecrets(before, { acme: { ...acme, directory: 'https://b.test' } }, {});
  assert.match(moved.reason, /remove the DNS provider/);
  assert.equal(withAcmeSecrets(before, { acme }, {}).ok, true);
});
