/**
 * The cluster as a client of its provider; the adapter of `openid-client`. Load it lazily.
 * Invariant: a person is returned only for an ID token that this manager fetched itself, and whose signature, issuer,
 * audience and expiry it has checked; in the code flow also the state and the nonce.
 */
import * as client from 'openid-client';
import { errorMessage, failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import { isSafeUrl, type OidcSettings, type SignInPrompt } from '../../../model/access/oidc.ts';
import { type Claims, isComplete, isSufficient, type Person, personOf } from './claims.ts';
import { PROVIDER_TIMEOUT_MS, providerFetch } from './provider-fetch.ts';
import { withProviderHabits } from './provider-habits.ts';
import { type Attempt, signInRefused } from './ticket.ts';

const DEVICE_GRANT = 'urn:ietf:params:oauth:grant-type:device_code';
/** @see RFC 8628 §3.2 */
const DEFAULT_INTERVAL_S = 5;
const QUOTED_LENGTH_MAX = 200;

export type Beginning = Omit<SignInPrompt, 'ticket'> & { readonly attempt: Attempt };

export class RelyingParty {
  readonly #config: client.Configuration;
  readonly #groupsClaim: string;
  readonly #scopes: readonly string[];

  private constructor(config: client.Configuration, { groupsClaim, scopes = [] }: OidcSettings) {
    this.#config = config;
    this.#groupsClaim = groupsClaim;
    this.#scopes = scopes;
  }

  /** Reads the provider's metadata. Rejects with FAILED_PRECONDITION or TIMEOUT. */
  static async discover(settings: OidcSettings, timeoutMs = PROVIDER_TIMEOUT_MS): Promise<RelyingParty> {
    const { issuer, clientId, clientSecret, caPem } = settings;
    const unusable = (why: string): SwarmdError =>
      failedPrecondition(`${issuer} is not a usable OpenID Connect issuer: ${why}`);
    const config = await client
      .discovery(new URL(issuer), clientId, {}, authentication(clientSecret), {
        [client.customFetch]: withProviderHabits(providerFetch(caPem, timeoutMs)),
        // The fetch above allows http only on loopback.
        execute: [
          client.enableNonRepudiationChecks,
          ...(isPlain(issuer) ? [client.allowInsecureRequests] : []),
        ],
      })
      .catch((error: unknown) => {
        throw transportError(error) ?? unusable(reasonOf(error));
      });
    const metadata = config.serverMetadata();
    for (const name of ['authorization_endpoint', 'token_endpoint', 'jwks_uri'] as const)
      if (!isSafeUrl(metadata[name] ?? '')) throw unusable(`it has no ${name} with https`);
    return new RelyingParty(config, settings);
  }

  /** Some providers reject a scope that they do not know, and others send groups only if asked. */
  #scope(): string {
    if (this.#scopes.length > 0) return [...new Set(['openid', ...this.#scopes])].join(' ');
    const { scopes_supported: known = ['profile', 'email'] } = this.#config.serverMetadata();
    const wanted = new Set(['profile', 'email', 'groups', this.#groupsClaim]);
    return ['openid', ...[...wanted].filter((scope) => known.includes(scope))].join(' ');
  }

  /** @see RFC 7636, RFC 8252 */
  async beginWithRedirect(redirectUri: string): Promise<Beginning> {
    const [state, nonce, verifier] = [
      client.randomState(),
      client.randomNonce(),
      client.randomPKCECodeVerifier(),
    ];
    const url = client.buildAuthorizationUrl(this.#config, {
      redirect_uri: redirectUri,
      scope: this.#scope(),
      state,
      nonce,
      ...(await challengeOf(verifier)),
    });
    return { url: url.href, attempt: { flow: 'code', redirectUri, state, nonce, verifier } };
  }

  /** @see RFC 8628 */
  async beginWithDevice(): Promise<Beginning> {
    const failed = (why: string): SwarmdError =>
      failedPrecondition(`the identity provider does not start the device flow: ${why}`);
    if (this.#config.serverMetadata().device_authorization_endpoint === undefined)
      throw failed('it has no such endpoint; use "swarmd login --device=false"');
    return await this.#authorizeDevice()
      .catch((error: unknown) => {
        if (!(error instanceof client.ResponseBodyError) || error.error !== 'invalid_request') throw error;
        // This flow has no PKCE, but Keycloak demands it if the client requires it at all.
        return this.#authorizeDevice(client.randomPKCECodeVerifier());
      })
      .catch((error: unknown) => {
        throw transportError(error) ?? failed(reasonOf(error));
      });
  }

  async #authorizeDevice(verifier?: string): Promise<Beginning> {
    const parameters = { scope: this.#scope(), ...(verifier && (await challengeOf(verifier))) };
    const response = await client.initiateDeviceAuthorization(this.#config, parameters);
    return {
      url: response.verification_uri_complete ?? response.verification_uri,
      device: { userCode: response.user_code, intervalMs: 1_000 * (response.interval ?? DEFAULT_INTERVAL_S) },
      attempt: { flow: 'device', deviceCode: response.device_code, ...(verifier && { verifier }) },
    };
  }

  /** Redeems the code. Rejects with UNAUTHENTICATED if the provider or a check refuses it. */
  async finish(attempt: Attempt, query: string): Promise<Person | 'pending' | 'slow-down'> {
    try {
      const tokens = await this.#redeem(attempt, query);
      const claims = tokens.claims();
      if (claims === undefined) throw new Error('the provider returned no ID token');
      const sources: Claims[] = [claims];
      const hasUserinfo = this.#config.serverMetadata().userinfo_endpoint !== undefined;
      if (hasUserinfo && !isComplete(claims, this.#groupsClaim))
        sources.push(await this.#userinfo(tokens.access_token, claims));
      return personOf(claims.sub, sources, this.#groupsClaim);
    } catch (error) {
      const code = attempt.flow === 'device' && error instanceof client.ResponseBodyError ? error.error : '';
      if (code === 'authorization_pending') return 'pending';
      if (code === 'slow_down') return 'slow-down';
      throw transportError(error) ?? signInRefused(reasonOf(error));
    }
  }

  /** AD FS refuses its own access tokens there, unless they were issued for that endpoint. */
  async #userinfo(accessToken: string, claims: client.IDToken): Promise<Claims> {
    try {
      return await client.fetchUserInfo(this.#config, accessToken, claims.sub);
    } catch (error) {
      if (!(error instanceof client.WWWAuthenticateChallengeError)) throw error;
      if (isSufficient(claims, this.#groupsClaim)) return {};
      const advice = `have it put "${this.#groupsClaim}", "email" and "email_verified" in the ID token`;
      throw signInRefused(`the provider refuses to return the userinfo; ${advice}`);
    }
  }

  #redeem(
    attempt: Attempt,
    query: string,
  ): Promise<client.TokenEndpointResponse & client.TokenEndpointResponseHelpers> {
    if (attempt.flow === 'device')
      return client.genericGrantRequest(this.#config, DEVICE_GRANT, {
        device_code: attempt.deviceCode,
        ...(attempt.verifier && { code_verifier: attempt.verifier }),
      });
    const url = new URL(attempt.redirectUri);
    url.search = query;
    const { state: expectedState, nonce: expectedNonce, verifier: pkceCodeVerifier } = attempt;
    return client.authorizationCodeGrant(this.#config, url, {
      expectedState,
      expectedNonce,
      pkceCodeVerifier,
    });
  }
}

async function challengeOf(verifier: string): Promise<Record<string, string>> {
  return { code_challenge: await client.calculatePKCECodeChallenge(verifier), code_challenge_method: 'S256' };
}

function isPlain(issuer: string): boolean {
  return new URL(issuer).protocol === 'http:';
}

/** Prefers the secret in the body: providers disagree on how it is escaped in a header. */
function authentication(secret: string): client.ClientAuth {
  if (secret === '') return client.None();
  return (server, ...rest) => {
    const takesBody = server.token_endpoint_auth_methods_supported?.includes('client_secret_post') === true;
    return (takesBody ? client.ClientSecretPost : client.ClientSecretBasic)(secret)(server, ...rest);
  };
}

/** The error of {@link providerFetch} that the library has wrapped, if any. */
function transportError(error: unknown): SwarmdError | null {
  if (error instanceof SwarmdError) return error;
  return error instanceof Error ? transportError(error.cause) : null;
}

/** The library's messages name the failed check, never a token. */
function reasonOf(error: unknown): string {
  const quote = (text: string): string => text.replace(/[^ -~]/g, ' ').slice(0, QUOTED_LENGTH_MAX);
  if (error instanceof client.ResponseBodyError || error instanceof client.AuthorizationResponseError) {
    const description = error.error_description === undefined ? '' : ` (${error.error_description})`;
    const advice =
      error.error === 'invalid_scope'
        ? `; an admin lists the client's scopes with "swarmd oidc set --scope"`
        : '';
    return `the provider responded ${quote(error.error + description)}${advice}`;
  }
  if (error instanceof client.WWWAuthenticateChallengeError)
    return 'the provider rejected the credentials; check the client ID and secret';
  const cause = error instanceof client.ClientError && error.cause instanceof Error ? error.cause : error;
  const { attribute, body, header, alg } = cause instanceof Error && isObject(cause.cause) ? cause.cause : {};
  if (attribute === 'issuer' && isObject(body))
    return `the issuer does not match the provider's name for itself, ${quote(String(body['issuer']))}`;
  if (String(isObject(header) ? header['alg'] : alg).startsWith('HS'))
    return 'the provider signs ID tokens with the client secret; give it a signing key, such as one for RS256';
  return quote(errorMessage(cause));
}
