/** Compose's names and labels in the engine's descriptions of containers, and the filters that ask for them. */
import type { Labels } from '../../../model/meta.ts';
import {
  COMPOSE_LABEL_PREFIX,
  composeLabels,
  type ProjectContainer,
} from '../../../model/stack/compose-names.ts';
import { type Filters, matchesLabels, matchesPrefix } from '../filters.ts';
import { type PortFields, withPublishedPorts } from './ports.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import { type HealthFields, withEarlyHealth } from './health.ts';

/** A container as the engine lists it, or as it inspects it. */
export interface Description extends PortFields, HealthFields {
  readonly Id: string;
  readonly State?: NonNullable<PortFields['State'] & HealthFields['State']>;
  readonly Created?: number | string;
  readonly Names?: readonly string[];
  readonly Name?: string;
  readonly Labels?: Labels | null;
  readonly Config?: { readonly Labels?: Labels | null };
}

/** Other containers are returned as they are. */
export function withComposeNames(
  found: readonly Description[],
  all: readonly ProjectContainer[],
): Description[] {
  // A program that follows the engine's events can ask before the node has reported the container's id.
  const byId = new Map(all.map((one) => [one.id || one.task.id, one]));
  return found.map((one) => {
    const labels = one.Config?.Labels ?? one.Labels;
    const container = byId.get(one.Id) ?? byId.get(labels?.[TASK_LABEL] ?? '');
    if (container === undefined) return one;
    const [Name, Labels] = [`/${container.name}`, { ...labels, ...composeLabels(container) }];
    const shown = withEarlyHealth(withPublishedPorts(one, container.ports), container.task.status);
    return one.Config === undefined
      ? { ...shown, Names: [Name], Labels }
      : { ...shown, Name, Config: { ...one.Config, Labels } };
  });
}

const isOfCompose = (label: string): boolean => label.startsWith(COMPOSE_LABEL_PREFIX);

/** The containers that the filters ask for by id, name or Compose's labels. None without such a filter. */
export function selectContainers(all: readonly ProjectContainer[], filters: Filters): ProjectContainer[] {
  const labels = filters.get('label')?.filter(isOfCompose) ?? [];
  const names = filters.get('name')?.flatMap(patternOf);
  if (labels.length === 0 && names === undefined && !filters.has('id')) return [];
  const byLabel = new Map([['label', labels]]);
  return all.filter(
    (one) =>
      one.id !== '' &&
      matchesPrefix(filters, 'id', one.id) &&
      matchesLabels(byLabel, 'label', composeLabels(one)) &&
      (names?.some((pattern) => pattern.test(one.name) || pattern.test(`/${one.name}`)) ?? true),
  );
}

/** As in the engine, an invalid pattern matches nothing. */
function patternOf(text: string): RegExp[] {
  try {
    return [new RegExp(text)];
  } catch {
    return [];
  }
}

/** The `filters` with which an engine lists these containers, and applies the other filters itself. */
export function engineFilters(selected: readonly ProjectContainer[], filters: Filters): string {
  const { name: _name, label = [], ...others } = Object.fromEntries(filters);
  const rest = label.filter((one) => !isOfCompose(one));
  return JSON.stringify({
    ...others,
    ...(rest.length > 0 && { label: rest }),
    id: selected.map(({ id }) => id),
  });
}
