/** Parses and validates the definition of a stack. */
import * as z from 'zod';
import { isObject } from '../../base/is-object.ts';
import { ok, refuse } from '../../base/result.ts';
import { isBuiltinNetwork } from '../network/predefined-networks.ts';
import { STACK_LABEL } from '../objects.ts';
import type { Annotations } from '../spec.ts';
import {
  type FormerPayload,
  type FormerValue,
  type PasswordField,
  STACK_NAME,
  STACK_NAME_RULE,
  type StackDefinition,
  type StackObjectKind,
  type StackPackage,
} from '../stack/definition.ts';
import { STACK_OBJECTS_MAX } from '../stack/limits.ts';
import {
  configSpecSchema,
  networkSpecSchema,
  parseConfigSpec,
  parseNetworkSpec,
  parseSecretSpec,
  secretSpecSchema,
} from './objects.ts';
import { list, object, parse, type Parsed, record, text } from './schema.ts';
import { serviceSpecSchema } from './service-schema.ts';
import { parseServiceSpec } from './service.ts';

const names = list(text).default([]);

export const stackDefinitionSchema = object<StackDefinition>({
  name: z.string().regex(STACK_NAME, STACK_NAME_RULE),
  services: list(serviceSpecSchema).default([]),
  disabledServices: list(text).optional(),
  networks: list(networkSpecSchema).default([]),
  secrets: list(secretSpecSchema).default([]),
  configs: list(configSpecSchema).default([]),
  external: object<StackDefinition['external']>({ networks: names, secrets: names, configs: names }).default({
    networks: [],
    secrets: [],
    configs: [],
  }),
  versioned: object<StackDefinition['versioned']>({ secrets: names, configs: names }).default({
    secrets: [],
    configs: [],
  }),
  origins: record(text).optional(),
  formerValues: list(
    object<FormerValue>({
      service: text,
      container: text.optional(),
      field: z.enum(['env', 'labels', 'command', 'args', 'mounts']).optional(),
      variable: text,
      value: z.string(),
      origin: text,
    }),
  ).optional(),
  formerPayloads: list(
    object<FormerPayload>({ kind: z.enum(['secret', 'config']), name: text, data: z.string(), origin: text }),
  ).optional(),
  package: object<StackPackage>({
    name: text,
    version: text,
    file: text,
    text,
    values: record(text),
  }).optional(),
  passwordFields: list(object<PasswordField>({ name: text, path: list(text) })).optional(),
});

/** Parses untrusted input. Objects get the stack's label if they lack it. The error is of the first invalid object. */
export function parseStackDefinition(value: unknown): Parsed<StackDefinition> {
  if (!isObject(value)) return refuse('the definition is not an object');
  const { services = [], networks = [], secrets = [], configs = [], ...others } = value;
  const lists = [services, networks, secrets, configs];
  if (!lists.every(Array.isArray)) return refuse('services, networks, secrets and configs must be lists');
  const count = lists.reduce((sum, items) => sum + items.length, 0);
  if (count > STACK_OBJECTS_MAX)
    return refuse(
      `it has ${count} objects, over the limit of ${STACK_OBJECTS_MAX}; split it into several stacks`,
    );
  const rest = parse(stackDefinitionSchema, others);
  if (!rest.ok) return rest;
  const ofServices = parseAll(rest.value, 'service', services as unknown[], parseServiceSpec);
  if (!ofServices.ok) return ofServices;
  const ofNetworks = parseAll(rest.value, 'network', networks as unknown[], parseNetworkSpec);
  if (!ofNetworks.ok) return ofNetworks;
  const ofSecrets = parseAll(rest.value, 'secret', secrets as unknown[], parseSecretSpec);
  if (!ofSecrets.ok) return ofSecrets;
  const ofConfigs = parseAll(rest.value, 'config', configs as unknown[], parseConfigSpec);
  if (!ofConfigs.ok) return ofConfigs;
  return ok({
    ...rest.value,
    services: ofServices.value,
    networks: ofNetworks.value,
    secrets: ofSecrets.value,
    configs: ofConfigs.value,
  });
}

function parseAll<T extends Annotations>(
  { name: stack, origins }: StackDefinition,
  kind: StackObjectKind,
  items: readonly unknown[],
  parseSpec: (value: unknown) => Parsed<T>,
): Parsed<T[]> {
  const specs = new Map<string, T>();
  for (const [index, item] of items.entries()) {
    const name = isObject(item) ? item['name'] : undefined;
    const place =
      typeof name === 'string' ? (origins?.[`${kind}/${name}`] ?? `${kind} ${name}`) : `${kind}s[${index}]`;
    const parsed = parseSpec(item);
    if (!parsed.ok) return { ...parsed, reason: `${place}: ${parsed.reason}` };
    const spec = parsed.value;
    const { [STACK_LABEL]: owner = stack } = spec.labels;
    if (owner !== stack) return refuse(`${place}: its label ${STACK_LABEL} names another stack`);
    if (specs.has(spec.name)) return refuse(`${place}: two ${kind}s have this name`);
    const isShared = kind === 'network' && isBuiltinNetwork(spec);
    specs.set(spec.name, isShared ? spec : { ...spec, labels: { ...spec.labels, [STACK_LABEL]: stack } });
  }
  return ok([...specs.values()]);
}
