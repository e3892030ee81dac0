/** Converts a loaded stack to the definition that the planner and the API take. */
import type { StackDefinition } from '../../model/stack/definition.ts';
import type { StackPlan } from './load-stack.ts';

export function toDefinition(plan: StackPlan): StackDefinition {
  const { name, services, networks, secrets, configs, external, declaredAt, versioned } = plan;
  const origins = (['service', 'network', 'secret', 'config', 'volume'] as const).flatMap((kind) =>
    Array.from(declaredAt[`${kind}s`] ?? [], ([object, place]) => [`${kind}/${object}`, place] as const),
  );
  const disabledServices = [...plan.disabledServices, ...(plan.unselectedServices ?? [])];
  return {
    name,
    services,
    ...(disabledServices.length === 0 ? {} : { disabledServices }),
    networks,
    secrets,
    configs,
    external,
    versioned: { secrets: [...versioned.secrets], configs: [...versioned.configs] },
    origins: Object.fromEntries(origins),
    formerValues: plan.formerValues,
    formerPayloads: plan.formerPayloads,
  };
}
