/** Reads the listeners of a Gateway, which give its HTTPRoutes their hosts and certificates. */
import { ANY_HOST } from '../../../../model/routes/normalize.ts';
import type { CertificateSource } from '../../../../model/routes/route.ts';
import type { Field } from '../../field.ts';
import type { Manifest } from '../objects.ts';
import { annotationsOf, ISSUER_ANNOTATION, passOverAnnotation } from '../annotations.ts';
import { readIngressClass } from './ingress-annotations.ts';
import type { Pods } from './pods.ts';
import type { RouteSecrets } from './route-secrets.ts';
import { closeRoute, readHost, type RouteOptions } from './route-set.ts';

export interface Listener {
  readonly name: string;
  readonly port: number;
  readonly host: string;
  readonly isSecure: boolean;
  readonly certificate?: CertificateSource | undefined;
  /** The namespaces whose routes may attach. Absent: all. */
  readonly namespaces?: ReadonlySet<string> | undefined;
  readonly options: RouteOptions;
}

export function readGateway(manifest: Manifest, pods: Pods, secrets: RouteSecrets): Listener[] {
  const spec = manifest.field.required('spec');
  let hasIssuer = false;
  for (const [key, field] of annotationsOf(manifest)) {
    if (ISSUER_ANNOTATION.test(key)) hasIssuer = true;
    else passOverAnnotation(key, field);
  }
  const gatewayClass = spec.get('gatewayClassName');
  if (gatewayClass !== undefined) readIngressClass(gatewayClass);
  spec.get('addresses')?.ignore('the router listens at the addresses of the nodes');
  spec.get('infrastructure')?.withoutEffect('the router is part of swarmd');
  return spec.list('listeners').flatMap((field): Listener | [] => {
    const protocol = field.required('protocol').text();
    const tls = field.get('tls');
    if (protocol !== 'HTTP' && protocol !== 'HTTPS') {
      field.ignore('the router serves HTTP and HTTPS; publish other ports with a Service');
      return [];
    }
    const isSecure = protocol === 'HTTPS';
    const port = field.required('port').integer(1, 65_535);
    if (port !== (isSecure ? 443 : 80))
      field.required('port').ignore("the router's ports are settings of the cluster");
    tls?.get('mode')?.choiceIfSet(['Terminate']);
    const clientCheck = isSecure
      ? (tls?.get('frontendValidation') ?? spec.get('tls', 'frontend'))
      : undefined;
    return {
      name: field.get('name')?.text() ?? '',
      port,
      host: readHost(field.get('hostname')),
      isSecure,
      certificate: tls && readCertificate(tls, manifest.namespace, hasIssuer, secrets),
      namespaces: readNamespaces(field.get('allowedRoutes'), manifest.namespace, pods),
      options:
        clientCheck === undefined ? {} : closeRoute(clientCheck, 'the router checks no client certificates'),
    };
  });
}

function readCertificate(
  tls: Field,
  namespace: string,
  hasIssuer: boolean,
  secrets: RouteSecrets,
): CertificateSource | undefined {
  const [first, ...others] = tls.list('certificateRefs');
  for (const other of others) other.ignore('a host has one certificate');
  if (first === undefined) return undefined;
  first.get('group')?.accept();
  if ((first.get('kind')?.text() ?? 'Secret') === 'Secret')
    return secrets.certificate(
      first.get('namespace')?.text() ?? namespace,
      first.required('name'),
      hasIssuer,
    );
  first.ignore('only a Secret can hold the certificate, so the cluster issues one');
  return undefined;
}

function readNamespaces(
  allowed: Field | undefined,
  own: string,
  pods: Pods,
): ReadonlySet<string> | undefined {
  allowed?.get('kinds')?.accept();
  const field = allowed?.get('namespaces');
  const from = field?.get('from')?.choiceIfSet(['Same', 'All', 'Selector']) ?? 'Same';
  if (field === undefined || from === 'Same') return new Set([own]);
  return from === 'All' ? undefined : new Set(pods.namespaces(field.required('selector')));
}

/** The hosts that both a listener and a route accept. A wildcard stands for one or more labels here. */
export function commonHosts({ host: own }: Listener, hosts: readonly string[]): string[] {
  const covers = (pattern: string, host: string): boolean =>
    pattern === host || (pattern.startsWith(ANY_HOST) && host.endsWith(pattern.slice(1)));
  return hosts.flatMap((host) => (covers(own, host) ? host : covers(host, own) ? own : []));
}
