import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseAcmeSecrets } from '../../../../src/model/validation/routes/acme.ts';

test('the advice for a file names only variables that lego reads', () => {
  for (const [name, advice] of Object.entries({
    CF_DNS_API_TOKEN_FILE: /put its content in CF_DNS_API_TOKEN$/,
    OCI_PRIVKEY_FILE: /in OCI_PRIVKEY, in base64$/,
    AWS_SHARED_CREDENTIALS_FILE: /set AWS_ACCESS_KEY_ID/,
    DNSUPDATE_TSIG_FILE: /set DNSUPDATE_TSIG_KEY, DNSUPDATE_TSIG_SECRET/,
    RFC2136_TSIG_FILE: /set RFC2136_TSIG_KEY/,
    DNSUPDATE_TSIG_GSS_KEYTAB_FILE: /lego dnshelp/,
    OCI_CONFIG_FILE: /lego dnshelp/,
  })) {
    const result = parseAcmeSecrets({ dnsEnv: { [name]: '/file' } });
    assert.match(result.ok ? '' : result.reason, advice);
  }
});
