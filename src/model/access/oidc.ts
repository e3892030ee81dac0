/** Sign-in by OpenID Connect. */
import type { Meta } from '../meta.ts';

/** The cluster's identity provider: at most one object. */
export interface OidcProvider {
  readonly id: string;
  readonly meta: Meta;
  readonly issuer: string;
}
