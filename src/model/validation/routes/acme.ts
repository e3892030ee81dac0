/** The rules of the DNS provider and the account binding for ACME, and of their secrets. No message quotes a secret. */
import { isIP } from 'node:net';
import { isObject } from '../../../base/is-object.ts';
import { type Result, refuse } from '../../../base/result.ts';
import { DNS_RESOLVERS_MAX, DNS_VARIABLES_LENGTH_MAX } from '../../routes/limits.ts';
import type { AcmeConfig, AcmeSecrets } from '../../routes/settings.ts';
import { type Problems, resultOf } from '../schema.ts';

function isResolver(text: string): boolean {
  const parts = /^(?:\[(?<v6>.+:.*)\]|(?<v4>[\d.]+)):(?<port>[1-9]\d*)$/.exec(text)?.groups;
  if (parts === undefined) return isIP(text) !== 0;
  return isIP(parts['v6'] ?? parts['v4'] ?? '') !== 0 && Number(parts['port']) <= 65_535;
}

export function checkAcmeProofs({ bindingKeyId, dns }: AcmeConfig, problems: Problems): void {
  if (bindingKeyId !== undefined && !/^[!-~]{1,256}$/.test(bindingKeyId))
    problems.push('acme.bindingKeyId: write the key id that the CA gave you, without spaces');
  if (dns === undefined) return;
  if (!/^[a-z\d][a-z\d-]{0,63}$/.test(dns.provider) || dns.provider === 'manual')
    problems.push("acme.dns.provider: write a provider's code from `lego dnshelp`, such as cloudflare");
  const { resolvers = [] } = dns;
  if (resolvers.length > DNS_RESOLVERS_MAX || !resolvers.every(isResolver))
    problems.push(
      `acme.dns.resolvers: write up to ${DNS_RESOLVERS_MAX} IP addresses, such as 192.0.2.53 or 192.0.2.53:5353`,
    );
}

/** lego reads most `X_FILE` as the value of `X`. The exceptions are files in a format of their own. */
function insteadOfFile(name: string): string {
  const stem = name.slice(0, -'_FILE'.length);
  if (/^AWS_(?:SHARED_CREDENTIALS|CONFIG|WEB_IDENTITY_TOKEN)$/.test(stem))
    return 'set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION';
  if (/^(?:DNSUPDATE|RFC2136)_TSIG$/.test(stem))
    return `set ${stem}_KEY, ${stem}_SECRET and ${stem}_ALGORITHM`;
  if (/^(?:OCI_CONFIG|AZURE_FEDERATED_TOKEN|\w+_KEYTAB)$/.test(stem))
    return 'choose other credentials from `lego dnshelp -c PROVIDER`';
  return `put its content in ${stem}${stem === 'OCI_PRIVKEY' ? ', in base64' : ''}`;
}

function checkVariables(env: unknown, problems: Problems): void {
  const at = 'acmeSecrets.dnsEnv';
  if (!isObject(env)) problems.push(`${at}: expected an object of variables`);
  else if (JSON.stringify(env).length > DNS_VARIABLES_LENGTH_MAX)
    problems.push(`${at}: is over the limit of ${DNS_VARIABLES_LENGTH_MAX} characters`);
  else
    for (const [index, [name, value]] of Object.entries(env).entries()) {
      // A name that is not valid may be a credential on a line of its own.
      if (!/^[A-Z][A-Z\d]*_[A-Z\d_]{1,80}$/.test(name))
        problems.push(`${at}: variable ${index + 1} has no name like CF_DNS_API_TOKEN; write NAME=VALUE`);
      else if (typeof value !== 'string' || value.includes('\0'))
        problems.push(`${at}: ${name} must be text without NUL characters`);
      else if (name.endsWith('_FILE'))
        problems.push(
          `${at}: ${name} names a file, which other managers and backups would lack; ${insteadOfFile(name)}`,
        );
    }
}

export function parseAcmeSecrets(value: unknown): Result<AcmeSecrets> {
  if (!isObject(value)) return refuse('acmeSecrets: expected an object');
  const { bindingKey: key, dnsEnv, ...unknown } = value;
  const problems: Problems = [];
  if (Object.keys(unknown).length > 0) problems.push('acmeSecrets: the fields are bindingKey and dnsEnv');
  if (key !== undefined && !(typeof key === 'string' && /^[\w+/-]{16,1024}={0,2}$/.test(key)))
    problems.push("acmeSecrets.bindingKey: write the binding's HMAC key as the CA gave it, in base64url");
  if (dnsEnv !== undefined) checkVariables(dnsEnv, problems);
  return resultOf(value as AcmeSecrets, problems);
}
