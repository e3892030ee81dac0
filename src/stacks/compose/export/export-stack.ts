/**
 * Writes a stack as a compose file.
 *
 * Invariant: loading the file gives the same services, or a warning names each setting that differs. The export checks
 * this itself by loading what it wrote, so a setting that a compose file cannot express is never dropped in silence.
 */
import * as yaml from 'js-yaml';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import { refuse } from '../../../base/result.ts';
import { volumeProviders } from '../../../model/placement/sharing.ts';
import { STACK_IMAGE_LABEL } from '../../../model/objects.ts';
import { containersOf, mapContainers } from '../../../model/pod.ts';
import { mapRouteFiles } from '../../../model/routes/files.ts';
import type { ContainerSpec, ServiceSpec } from '../../../model/spec.ts';
import { normalForm } from '../../plan/equivalent.ts';
import { keyOf } from '../field-names.ts';
import { loadStack } from '../load-stack.ts';
import { Declarations } from './declarations.ts';
import type { ExportedStack } from './running-stack.ts';
import { followedTag, serviceKeys } from './service.ts';
import { escapeDollars, section } from './values.ts';
import { withoutDirectoryNames } from '../../../model/volumes/policy-rules.ts';

export interface StackExport {
  /** The compose file. */
  readonly text: string;
  readonly warnings: readonly string[];
}

export function exportStack(stack: ExportedStack): StackExport {
  const declared = new Declarations(stack);
  const prefix = `${stack.name}_`;
  const services = stack.services
    .filter(({ name }) => name.startsWith(prefix))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  for (const { name } of stack.services.filter((spec) => !spec.name.startsWith(prefix)))
    declared.warnings.add(
      `service ${name} is omitted: a compose file can only name services that start with ${prefix}`,
    );
  const relations = {
    exported: new Set(services.map(({ name }) => name)),
    providers: new Set(services.flatMap(({ task }) => volumeProviders(task))),
  };
  const entries = services.map(
    (spec) => [declared.service(spec.name), serviceKeys(spec, declared, relations)] as const,
  );
  const document = section({ name: stack.name, services: Object.fromEntries(entries), ...declared.sections });
  const text = yaml.dump(escapeDollars(document), { lineWidth: -1 });
  return { text, warnings: [...declared.warnings, ...differencesFrom(text, services, declared)] };
}

/** A warning for each service that deploying `text` would change. */
function differencesFrom(text: string, services: readonly ServiceSpec[], declared: Declarations): string[] {
  let loaded: ReadonlyMap<string, ServiceSpec>;
  try {
    const plan = loadStack({
      sources: [{ file: 'export', text }],
      stack: null,
      environment: () => undefined,
      readFile: () => refuse('an export refers to no files'),
      directory: '/',
      home: undefined,
    });
    loaded = new Map(plan.services.map((spec) => [spec.name, spec]));
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    return [`the file must be edited before it can be deployed: ${error.message}`];
  }
  return services.flatMap((spec) => {
    const [was, is] = [spec, loaded.get(spec.name)].map(
      (one) => one && comparable(normalForm(withoutDirectoryNames(one)), declared.unversioned),
    );
    const keys = [...new Set(differingPaths(was, is, '').map(keyOf))].sort();
    if (keys.length === 0) return [];
    return `service ${spec.name}: a compose file cannot express its ${keys.join(', ')} exactly, so deploying the file changes the service`;
  });
}

/** The spec without what a deployment fills in: ids, versions of configs, digests' platforms, and what it keeps. */
function comparable(spec: ServiceSpec, unversioned: ReadonlyMap<string, string>): object {
  const nameOf = (config: string): string => unversioned.get(config) ?? config;
  const byName = ({ secrets, configs, privileges, ...rest }: ContainerSpec): ContainerSpec => {
    const config = privileges?.credentialSpec?.config;
    return {
      ...rest,
      secrets: secrets.map((use) => ({ ...use, id: '' as typeof use.id })),
      configs: configs.map((use) => ({ ...use, id: '' as typeof use.id, name: nameOf(use.name) })),
      ...(privileges && {
        privileges:
          config === undefined ? privileges : { ...privileges, credentialSpec: { config: nameOf(config) } },
      }),
    };
  };
  const { placement, container, ...task } = mapContainers(spec.task, byName);
  const isPinned =
    spec.autoUpdate !== undefined || containersOf(spec.task).some(({ image }) => image.includes('@'));
  return {
    ...mapRouteFiles(spec, (kind, { name }) => ({ id: '', name: kind === 'config' ? nameOf(name) : name })),
    dockerEcho: '',
    labels: { ...spec.labels, [STACK_IMAGE_LABEL]: '' },
    task: {
      ...task,
      forceUpdate: 0,
      volumeGeneration: 0,
      container: spec.autoUpdate === undefined ? container : { ...container, image: followedTag(spec) },
      placement: isPinned && placement.platforms.length > 1 ? { ...placement, platforms: [] } : placement,
    },
  };
}

function differingPaths(a: unknown, b: unknown, path: string): string[] {
  if (deepEqual(a, b)) return [];
  if (!isObject(a) || !isObject(b)) return [path];
  const keys = new Set([...Object.keys(a), ...Object.keys(b)]);
  return [...keys].flatMap((key) => differingPaths(a[key], b[key], path === '' ? key : `${path}.${key}`));
}
