/** Finds what follows from a node being down, so that the report can show it with that node. */
import { managerFindings } from '../../../dashboard/shared/findings.ts';
import { nodeProblemTexts } from '../../../dashboard/shared/route-health.ts';
import {
  awaitedHostsIn,
  AWAITS_NODE_MESSAGE,
  hasVolumeRemedy,
  isTimedWait,
} from '../../../model/status/texts.ts';
import { DATA_AT_RISK } from '../../../model/summary/service.ts';
import { errorExplanation } from '../../../presentation/route-errors.ts';
import type { Entry, Observed } from './types.ts';

/** A drained node is only a note when it is down, so whatever still needs it remains a finding of its own. */
export function withCauses(entries: readonly Entry[], observed: Observed): readonly Entry[] {
  const { nodes, services, volumes, routes, routeErrors, nowMs } = observed;
  const down = nodes.filter(({ state, severity }) => state === 'down' && severity === 'broken');
  if (down.length === 0) return entries;
  const [ids, hostnames] = [new Set(down.map(({ id }) => id)), new Set(down.map(({ name }) => name))];
  const waits = ({ why }: { readonly why: string }): boolean =>
    why === AWAITS_NODE_MESSAGE || awaitedHostsIn(why)?.every((one) => hostnames.has(one)) === true;
  const waiting = new Set(services.filter(({ problems }) => problems.some(waits)).map(({ id }) => id));
  const lacksManager = down.some(({ manager }) => manager?.reachable === false);
  const whys = new Set([
    ...(lacksManager ? managerFindings(nodes.map(({ manager }) => manager)).map(({ why }) => why) : []),
    ...volumes
      .flatMap(({ managed = [] }) => managed.filter(({ nodeId }) => ids.has(nodeId)))
      .flatMap(({ conditions }) => conditions.filter(({ reason }) => reason === 'NodeDown'))
      .map(({ message }) => message),
    ...routes.flatMap(({ nodeProblems }) =>
      nodeProblemTexts(nodeProblems.filter(({ hostname }) => hostnames.has(hostname))),
    ),
  ]);
  const requests = new Set(
    routeErrors
      .filter(({ cause, serviceId }) => cause === 'no-task' && waiting.has(serviceId))
      .map((error) => `${error.key} ${errorExplanation(error, nowMs)}`),
  );
  return entries.map((one) =>
    waits(one) || whys.has(one.why) || requests.has(`${one.names[0]} ${one.why}`)
      ? { ...one, cause: 'node-down' }
      : one,
  );
}

export interface Outage {
  /** One finding for all the nodes that are down: a service does not say which of them it waits for. */
  readonly nodes: Entry;
  readonly effects: readonly Entry[];
  /** The ways to go on without the nodes: first what happens by itself, then those for data. */
  readonly remedies: readonly string[];
  readonly unrelated: readonly Entry[];
}

/** Null if no finding follows from a node being down. */
export function outageOf(findings: readonly Entry[]): Outage | null {
  const {
    down = [],
    effects = [],
    unrelated = [],
  } = Object.groupBy(findings, ({ kind, level, cause }) => {
    if (kind === 'node' && level === 'broken') return 'down';
    return cause === undefined ? 'unrelated' : 'effects';
  });
  if (down[0] === undefined || effects.length === 0) return null;
  const risks = effects.filter(({ what }) => what === DATA_AT_RISK);
  const advised = new Set(risks.flatMap(({ names }) => names));
  const waits = effects
    .filter(({ kind, what }) => kind === 'service' && what !== DATA_AT_RISK)
    .flatMap(({ names, why, fix }) => {
      const advice = why === AWAITS_NODE_MESSAGE ? fix : why;
      return hasVolumeRemedy(advice) && names.every((name) => advised.has(name)) ? [] : advice;
    });
  return {
    nodes: {
      ...down[0],
      names: down.flatMap(({ names }) => names),
      why: down.flatMap(({ why }) => why || []).join('; '),
    },
    effects,
    remedies: [
      ...new Set([...waits.filter(isTimedWait), ...risks.map(({ why, fix }) => `${why}; ${fix}`), ...waits]),
    ],
    unrelated,
  };
}
