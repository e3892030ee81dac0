/** Parses, formats and edits resolv.conf(5). */
import { isIP } from 'node:net';
import { tryParseJson } from '../../base/json.ts';

/** The engine's embedded resolver, which applications such as nginx are configured with. */
export const ENGINE_RESOLVER = '127.0.0.11';

export interface ResolverConfig {
  readonly nameservers: readonly string[];
  readonly search: readonly string[];
  readonly options: readonly string[];
}

/** Invalid lines are skipped, and the last `search` or `domain` line wins, as in the C library. */
export function parseResolvConf(text: string): ResolverConfig {
  const nameservers: string[] = [];
  const options: string[] = [];
  let search: string[] = [];
  for (const line of text.split('\n')) {
    const [keyword, ...values] = (line.split(/[#;]/, 1)[0] ?? '').trim().split(/\s+/);
    if (keyword === 'nameserver') nameservers.push(...values.slice(0, 1).filter((one) => isIP(one) !== 0));
    else if (keyword === 'search' || keyword === 'domain') search = values;
    else if (keyword === 'options') options.push(...values);
  }
  return { nameservers, search, options };
}

/** The `dns`, `dns-search` and `dns-opts` settings in the text of an engine's daemon.json; empty if it is invalid. */
export function parseEngineDns(text: string): ResolverConfig {
  // The engine itself refuses to start with such a file and reports why.
  const settings = tryParseJson(text.trim()) as Readonly<Record<string, unknown>> | null | undefined;
  const list = (key: string): string[] => [settings?.[key]].flat().filter((one) => typeof one === 'string');
  return {
    nameservers: list('dns').filter((one) => isIP(one) !== 0),
    search: list('dns-search'),
    options: list('dns-opts'),
  };
}

export function formatResolvConf({ nameservers, search, options }: ResolverConfig): string {
  // A lone dot stands for "no search domains".
  const domains = search.filter((domain) => domain !== '.');
  return [
    ...nameservers.map((address) => `nameserver ${address}\n`),
    ...(domains.length === 0 ? [] : [`search ${domains.join(' ')}\n`]),
    ...(options.length === 0 ? [] : [`options ${options.join(' ')}\n`]),
  ].join('');
}

/** The value of the last `ndots` option; null without one. */
export function ndotsOf(options: readonly string[]): number | null {
  const values = [...options.join(' ').matchAll(/\bndots:(\d+)/g)];
  const last = values.at(-1)?.[1];
  return last === undefined ? null : Number(last);
}

/**
 * `options` for the engine. Once its embedded resolver has seen any `ndots`, it stops forwarding single-label names, which
 * service names are. The result is never empty, because the engine would then take the host's options.
 */
export function engineDnsOptions(options: readonly string[]): string[] {
  const kept = options
    .flatMap((one) => one.split(/\s+/))
    .filter((one) => one !== '' && !one.includes('ndots'));
  return kept.length > 0 ? kept : ['attempts:2'];
}

const ENGINE_LINE = /^nameserver 127\.0\.0\.11\n/m;
const EDITED_LINES = /^# begin swarmd\n(?:nameserver .*\n)*# end swarmd\n/m;

/**
 * A resolv.conf that the engine wrote, with `nameservers` in place of its resolver (none: that resolver again) and with
 * `ndots` in place of its `ndots:0`. Any other file is returned as it is.
 */
export function editEngineResolvConf(
  text: string,
  nameservers: readonly string[],
  ndots: number | null,
): string {
  const original = text.replace(EDITED_LINES, `nameserver ${ENGINE_RESOLVER}\n`);
  if (!ENGINE_LINE.test(original)) return text;
  const withNdots = original.replace(
    /^(options\b.*\bndots:)0\b/m,
    (_, start: string) => `${start}${ndots ?? 0}`,
  );
  if (nameservers.length === 0) return withNdots;
  const lines = formatResolvConf({ nameservers, search: [], options: [] });
  return withNdots.replace(ENGINE_LINE, `# begin swarmd\n${lines}# end swarmd\n`);
}
