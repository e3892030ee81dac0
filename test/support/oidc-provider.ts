/** The real `oidc-provider` on loopback, and a browser that signs in at it. */
import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import Provider from 'oidc-provider';

export const CLIENT_SECRET = 'a secret/with+odd:characters';

const newKey = (): KeyObject => generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;
const key = newKey();

const client = {
  application_type: 'native',
  redirect_uris: ['http://127.0.0.1/callback'],
  grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
};

interface Options {
  /** Otherwise only the userinfo endpoint has the person's claims. */
  readonly hasClaimsInIdToken?: boolean;
  /** Besides that of `swarmd login`. */
  readonly redirectUris?: readonly string[];
  readonly tls?: { readonly cert: string; readonly key: string };
}

export class TestProvider {
  issuer = '';
  /** Claims by subject. */
  readonly people = new Map<string, object>();
  /** Who signs in next; null: they decline. */
  subject: string | null = null;
  /** Replaces claims of the ID tokens that it issues. */
  forged: object | null = null;
  signsWithUnknownKey = false;
  /** It answers a code that was redeemed before as it did then. */
  acceptsReplays = false;
  /** Serves requests in its place. */
  fault: ((request: IncomingMessage, response: ServerResponse) => void) | null = null;
  /** May change each response. */
  habit: ((context) => void) | null = null;
  requests = 0;
  #server;
  #lastTokens: object | null = null;

  static async start({
    hasClaimsInIdToken = false,
    redirectUris = [],
    tls,
  }: Options = {}): Promise<TestProvider> {
    const self = new TestProvider();
    const server = (tls === undefined ? createServer() : createTlsServer(tls)).listen(0, '127.0.0.1');
    await once(server, 'listening');
    self.#server = server;
    self.issuer = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${server.address().port}`;
    const provider = new Provider(self.issuer, {
      clients: [
        {
          ...client,
          client_id: 'swarmd',
          client_secret: CLIENT_SECRET,
          redirect_uris: [...client.redirect_uris, ...redirectUris],
        },
        { ...client, client_id: 'public', token_endpoint_auth_method: 'none' },
      ],
      jwks: { keys: [{ ...key.export({ format: 'jwk' }), kid: 'one' }] },
      cookies: { keys: ['test'] },
      claims: { email: ['email', 'email_verified'], profile: ['preferred_username'], groups: ['groups'] },
      conformIdTokenClaims: !hasClaimsInIdToken,
      features: { devInteractions: { enabled: false }, deviceFlow: { enabled: true } },
      pkce: { required: () => true },
      ttl: { AccessToken: 60, DeviceCode: 600, Grant: 600, IdToken: 60, Interaction: 600, Session: 600 },
      findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub, ...self.people.get(sub) }) }),
    });
    provider.use(async (context, next) => {
      await next();
      if (context.path === '/token') self.#alter(context);
      self.habit?.(context);
    });
    const serve = provider.callback();
    server.on('request', (request, response) => {
      self.requests += 1;
      if (self.fault !== null) self.fault(request, response);
      else if (request.url.startsWith('/interaction/')) void self.#interact(provider, request, response);
      else void serve(request, response);
    });
    return self;
  }

  async #interact(provider, request, response): Promise<void> {
    const { params } = await provider.interactionDetails(request, response);
    const accountId = this.subject;
    if (accountId === null)
      return await provider.interactionFinished(request, response, { error: 'access_denied' });
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    const result = { login: { accountId }, consent: { grantId: await grant.save() } };
    await provider.interactionFinished(request, response, result);
  }

  #alter(context): void {
    if (context.status !== 200) {
      if (this.acceptsReplays) Object.assign(context, { status: 200, body: this.#lastTokens });
      return;
    }
    this.#lastTokens = context.body;
    if (this.forged === null && !this.signsWithUnknownKey) return;
    const [header, payload] = context.body.id_token.split('.');
    const claims = { ...JSON.parse(Buffer.from(payload, 'base64url').toString()), ...this.forged };
    const signed = `${header}.${Buffer.from(JSON.stringify(claims)).toString('base64url')}`;
    const signature = sign('sha256', Buffer.from(signed), this.signsWithUnknownKey ? newKey() : key);
    context.body = { ...context.body, id_token: `${signed}.${signature.toString('base64url')}` };
  }

  /** Follows redirects and submits forms within the provider. Returns where it leads outside, or else its last page. */
  async browse(start: string): Promise<URL> {
    const cookies = new Map<string, string>();
    let [url, body] = [new URL(start), null as URLSearchParams | null];
    for (let steps = 0; url.origin === this.issuer && steps < 20; steps++) {
      const headers = { cookie: [...cookies.values()].join('; ') };
      const response = await fetch(url, {
        redirect: 'manual',
        headers,
        ...(body && { method: 'POST', body }),
      });
      for (const [pair] of response.headers.getSetCookie().map((line) => line.split(';')))
        cookies.set(pair.split('=')[0], pair);
      const page = await response.text();
      const next = response.headers.get('location') ?? /<form[^>]* action="([^"]+)"/.exec(page)?.[1];
      if (next === undefined || page.includes('class="red"')) break;
      const fields = [...page.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)];
      body =
        response.status === 200 ? new URLSearchParams(fields.map(([, name, value]) => [name, value])) : null;
      url = new URL(next, url);
    }
    return url;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}
