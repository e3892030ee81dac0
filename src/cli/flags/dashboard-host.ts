/** `swarm update --dashboard-host`, which takes the certificate options of a route. */
import { compact } from '../../base/compact.ts';
import type { ConfigId, SecretId } from '../../model/ids.ts';
import { normalizeHost } from '../../model/routes/normalize.ts';
import { withRouteOptions, type WrittenOption } from '../../model/routes/parse-options.ts';
import type { RouteFile } from '../../model/routes/route.ts';
import type { DashboardHost } from '../../model/routes/settings.ts';
import { UsageError } from '../command.ts';
import type { ApiConnection } from '../context.ts';

const OPTIONS: readonly string[] = ['issuer', 'cert', 'key'];

function invalid(reason: string): UsageError {
  return new UsageError(`--dashboard-host: ${reason}`);
}

/** Undefined for the empty text, which turns the host off. */
export async function dashboardHostOf(text: string, api: ApiConnection): Promise<DashboardHost | undefined> {
  if (text === '') return undefined;
  const [written = '', ...rest] = text.split(',');
  const host = normalizeHost(written.replace(/^https:\/\/|\/$/g, ''));
  if (!host.ok) throw invalid(host.reason);
  const options = rest.map((option): WrittenOption => {
    const [name = '', ...value] = option.split('=');
    if (OPTIONS.includes(name)) return [name, value.join('=')];
    throw invalid(`unknown option "${name}"; use ${OPTIONS.join(', ')}`);
  });
  const route = withRouteOptions({ scheme: 'https', host: host.value, path: '/', targetPort: 0 }, options, {
    secret: (name) => ({ id: '' as SecretId, name }),
    config: (name) => ({ id: '' as ConfigId, name }),
  });
  if (!route.ok) throw invalid(`${options[route.reason.index]?.[0]} ${route.reason.problem}`);
  const { certificate } = route.value;
  if (certificate?.kind !== 'secret') return compact({ host: host.value, certificate });
  const find = async ({ name }: RouteFile<SecretId>): Promise<RouteFile<SecretId>> => {
    const { id, spec } = await api.call('secret.inspect', { ref: name });
    return { id, name: spec.name };
  };
  const { kind, chain, key } = certificate;
  return {
    host: host.value,
    certificate: { kind, chain: await find(chain), ...(key && { key: await find(key) }) },
  };
}
