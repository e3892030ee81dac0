/** A program that serves an identity provider and an empty page on loopback, and prints their addresses. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { TestProvider } from '../../support/oidc-provider.ts';

const provider = await TestProvider.start({ redirectUris: process.argv.slice(2) });
provider.people.set('ann', { email: 'ann@example.com', email_verified: true, groups: ['shop-team'] });
provider.subject = 'ann';

const site = createServer((_request, response) =>
  response.setHeader('content-type', 'text/html').end('<!doctype html><title>Elsewhere</title><body>'),
).listen(0, '127.0.0.1');
await once(site, 'listening');
console.log(`serving ${provider.issuer} http://127.0.0.1:${site.address().port}`);
