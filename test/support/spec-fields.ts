/** The fields of the spec types, read from their source, by path: `mounts.bind.nonRecursive`. */
import { readFileSync } from 'node:fs';

const SOURCES = ['container-spec.ts', 'spec.ts'].map(
  (name) => new URL(`../../src/model/${name}`, import.meta.url),
);

/** Where the members of a type stand in a task's spec. */
const prefixes: Readonly<Record<string, string>> = {
  ContainerSpec: 'container',
  Mount: 'container.mounts',
  HealthCheck: 'container.healthCheck',
  Privileges: 'container.privileges',
  DeviceMapping: 'container.devices',
  DeviceRequest: 'container.deviceRequests',
  ResourceAmount: 'resources',
  NetworkAttachmentConfig: 'networks',
};

/** Every field that says how a task runs; one with members is named by them. */
export function taskFields(): string[] {
  const fields: string[] = [];
  let path: string[] = [];
  for (const line of SOURCES.flatMap((source) => readFileSync(source, 'utf8').split('\n'))) {
    const type = /^export interface (\w+)/.exec(line)?.[1];
    const start = type === undefined ? undefined : prefixes[type];
    if (/^\S/.test(line)) path = start === undefined ? [] : [start];
    if (path.length === 0) continue;
    const depth = (/^ */.exec(line)?.[0].length ?? 0) / 2;
    for (const [, name = ''] of line.matchAll(/readonly (\w+)\??:/g)) {
      path = [...path.slice(0, Math.max(1, depth)), name];
      if (!line.includes('{')) fields.push(path.join('.'));
      else if (line.trimEnd().endsWith('}[];') || line.trimEnd().endsWith('};')) {
        // The members stand on the same line.
        const inner = [...line.slice(line.indexOf('{')).matchAll(/readonly (\w+)\??:/g)];
        fields.push(...inner.map(([, member = '']) => [...path, member].join('.')));
        break;
      }
    }
  }
  const composite = new Set(Object.values(prefixes));
  return fields.filter((field) => !composite.has(field));
}

/** The rows of the manual's table of container settings. */
export function documentedFields(): { field: string; engineSettings: string[] }[] {
  const page = readFileSync(new URL('../../docs/reference/container-settings.md', import.meta.url), 'utf8');
  return [...page.matchAll(/^\| `([\w.]+)` \|[^|\n]*\|([^|\n]*)\|[^|\n]*\|$/gm)].map(
    ([, field = '', engine = '']) => ({
      field,
      engineSettings: engine.match(/(?<=`)[\w.]+(?=`)/g) ?? [],
    }),
  );
}
