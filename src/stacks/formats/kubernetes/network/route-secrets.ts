/** The Secrets that routes use: certificates and password files. */
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type { SecretId } from '../../../../model/ids.ts';
import { parseHtpasswd } from '../../../../model/routes/htpasswd.ts';
import type { CertificateSource, RouteFile } from '../../../../model/routes/route.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import type { Manifest } from '../objects.ts';
import { type PayloadReference, type Payloads, payloadsOf } from '../payloads.ts';

export class RouteSecrets {
  readonly #payloads: Payloads;
  readonly #stack: StackBuilder;

  constructor(manifests: readonly Manifest[], stack: StackBuilder) {
    this.#payloads = payloadsOf(manifests, stack);
    this.#stack = stack;
  }

  /** Undefined leaves the certificate to the cluster: ACME if it is on, otherwise its own CA. */
  certificate(namespace: string, origin: Field, hasIssuer: boolean): CertificateSource | undefined {
    const reference: PayloadReference = { kind: 'Secret', namespace, name: origin.text(), origin };
    const chain = this.#payloads.content(reference, 'tls.crt');
    if (hasIssuer || reference.name === '') return undefined;
    const isMissing = this.#payloads.isInFiles(reference)
      ? chain?.length === 0
      : this.#stack.cluster !== undefined &&
        this.#payloads.keys({ ...reference, isOptional: true }).length === 0;
    if (!isMissing) {
      const [first, key] = [this.#file(reference, 'tls.crt'), this.#file(reference, 'tls.key')];
      return first && key && { kind: 'secret', chain: first, key };
    }
    // An ingress controller serves its default certificate, too, and a Certificate object often stands behind the name.
    origin.warn(
      `the cluster obtains the certificate, because Secret ${reference.name} has none in the files; for your own, create the secrets ${reference.name}.tls.crt and ${reference.name}.tls.key`,
    );
    return undefined;
  }

  passwords(namespace: string, name: string, origin: Field): Result<RouteFile<SecretId>> {
    const reference: PayloadReference = { kind: 'Secret', namespace, name, origin };
    const content = this.#payloads.content(reference, 'auth');
    const users = content && parseHtpasswd(content.toString());
    if (users?.ok === false) return refuse(`the router cannot read Secret ${name}: ${users.reason}`);
    const file = this.#file(reference, 'auth');
    return file === undefined ? refuse(`Secret ${name} is missing, or its key auth`) : ok(file);
  }

  #file(reference: PayloadReference, key: string): RouteFile<SecretId> | undefined {
    const name = this.#payloads.declare(reference, key);
    return name === undefined ? undefined : { id: '' as SecretId, name };
  }
}
