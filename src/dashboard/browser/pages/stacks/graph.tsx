/** The graph of a stack, with live health. Edges are SVG, and the boxes over them are ordinary links. */
import { Box as BoxIcon, CalendarClock, Globe, type LucideIcon, Split } from 'lucide-preact';
import type { JSX } from 'preact';
import { useId, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { RouteView } from '../../../../model/routes/api.ts';
import type { ServiceSummary, Severity } from '../../../../model/summary/api.ts';
import { useQuery, useRead } from '../../api/query.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, useAt, useNow } from '../../app/location.ts';
import { Card } from '../../ui/layout.tsx';
import { Loaded } from '../../ui/states.tsx';
import { Status } from '../../ui/status.tsx';
import { routeHealth } from '../../../../problems/route-health.ts';
import { useRoutes } from '../routes/use-routes.ts';
import { isJob, shownSeverity } from '../../../../presentation/service-state.ts';
import type { GraphLayout } from './graph-layout.ts';
import { type GraphEdge, routeNode, stackGraph } from './graph-model.ts';

const EDGE_TITLES = { route: 'routes to', selects: 'selects', needs: 'depends on' } as const;

/** A graph that is too wide shrinks this far, and then scrolls. */
const ZOOM_LEAST = 0.72;

interface Tile {
  readonly icon: LucideIcon;
  readonly title: string;
  readonly severity: Severity;
  readonly detail: string;
  readonly count: string;
  readonly href: string;
}

function serviceTile(service: ServiceSummary, stack: string): Tile {
  const { id, name, state, mode, running, desired, work } = service;
  const severity = shownSeverity(service);
  const isPlain = !isJob(service) && mode !== 'selector';
  return {
    icon: isPlain ? BoxIcon : mode === 'selector' ? Split : CalendarClock,
    title: name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name,
    severity,
    detail: severity === 'fine' && isPlain ? work : state,
    count: isPlain ? `${running}/${desired}` : '',
    href: href(['service', id]),
  };
}

function routeTile(route: RouteView, nowMs: number): Tile {
  const { severity, state } = routeHealth(route, nowMs);
  return {
    icon: Globe,
    title: route.host,
    severity,
    detail: route.path === '/' ? state : `${route.path} · ${state}`,
    count: '',
    href: href(['route', route.key]),
  };
}

interface GraphProps {
  readonly stack: string;
  /** Changes with the specs of the stack's services. They are large, so they are read again only then. */
  readonly version: string;
}

export function Graph({ stack, version }: GraphProps): JSX.Element {
  const at = useAt();
  const nowMs = useNow(60_000);
  const all = useCluster().data?.services;
  const specs = useQuery('service.list', { stack, ...at }, [version]);
  const routes = useRoutes({ stack }).data ?? [];
  const library = useRead('layout', () => import('./graph-layout.ts'));
  const frame = useRef<HTMLDivElement>(null);
  const [room, setRoom] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setRoom(Math.floor(entry?.contentRect.width ?? 0)));
    if (frame.current !== null) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);
  const graph = stackGraph(specs.data ?? [], routes);
  const layout = useMemo(
    () => (specs.data === undefined || room === 0 ? undefined : library.data?.layOut(graph, room)),
    [library.data, specs.data === undefined, JSON.stringify(graph), room],
  );
  const byName = new Map(Array.from(all?.values() ?? [], (service) => [service.name, service]));
  const tileOf = (name: string): Tile => {
    const [service, route] = [byName.get(name), routes.find((one) => routeNode(one) === name)];
    if (service !== undefined) return serviceTile(service, stack);
    if (route !== undefined) return routeTile(route, nowMs);
    return {
      icon: BoxIcon,
      title: name,
      severity: 'notice',
      detail: 'not found',
      count: '',
      href: href(['service', name]),
    };
  };
  const kinds = [...new Set(layout?.edges.map(({ kind }) => kind))];
  const legend = kinds.map((kind) => (
    <span class={`graph-key is-${kind} soft small`}>{EDGE_TITLES[kind]}</span>
  ));
  const isCut = layout !== undefined && layout.edges.length < graph.edges.length;
  return (
    <Card
      title="Graph"
      actions={
        isCut ? <span class="soft small">{graph.edges.length} connections are too many to draw</span> : legend
      }
      flush
    >
      <div ref={frame} class="graph-frame" tabIndex={0} role="group" aria-label={`Graph of ${stack}`}>
        <Loaded query={{ data: layout, error: specs.error ?? library.error }}>
          {(placed) => (
            <Drawing
              layout={placed}
              zoom={Math.max(ZOOM_LEAST, Math.min(1, room / placed.width))}
              tileOf={tileOf}
            />
          )}
        </Loaded>
      </div>
    </Card>
  );
}

function Drawing({
  layout,
  zoom,
  tileOf,
}: {
  readonly layout: GraphLayout;
  readonly zoom: number;
  readonly tileOf: (name: string) => Tile;
}): JSX.Element {
  const { width, height, boxes, edges } = layout;
  const [focus, setFocus] = useState<string | null>(null);
  const arrow = useId();
  const classOf = ({ from, to, kind }: GraphEdge): string =>
    `is-${kind}${focus === null ? '' : from === focus || to === focus ? ' is-near' : ' is-far'}`;
  return (
    <div class="graph" style={{ width: `${width}px`, height: `${height}px`, zoom }}>
      <svg width={width} height={height} aria-hidden="true">
        <marker
          id={arrow}
          viewBox="0 0 8 8"
          refX="8"
          refY="4"
          markerWidth="8"
          markerHeight="8"
          markerUnits="userSpaceOnUse"
          orient="auto"
        >
          <path d="M0,0.5L8,4L0,7.5z" />
        </marker>
        {edges.map((edge) => (
          <path class={`graph-edge ${classOf(edge)}`} d={edge.path} marker-end={`url(#${arrow})`} />
        ))}
      </svg>
      {Array.from(boxes, ([name, box]) => {
        const { icon: Icon, title, severity, detail, count, href: link } = tileOf(name);
        const relations = edges.filter(({ from }) => from === name).map(({ text }) => text);
        return (
          <a
            key={name}
            class={`graph-node is-${severity}`}
            href={link}
            title={[name, ...relations].join('\n')}
            style={{
              left: `${box.x}px`,
              top: `${box.y}px`,
              width: `${box.width}px`,
              height: `${box.height}px`,
            }}
            onPointerEnter={() => setFocus(name)}
            onPointerLeave={() => setFocus(null)}
            onFocus={() => setFocus(name)}
            onBlur={() => setFocus(null)}
          >
            <Icon aria-hidden="true" />
            <strong>{title}</strong>
            <span class="small">{count}</span>
            <Status severity={severity} />
            <span class="graph-detail soft small">{detail}</span>
          </a>
        );
      })}
    </div>
  );
}
