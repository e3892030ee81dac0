/** The parts that pages are built from. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { Severity } from '../../../model/summary/api.ts';
import { hrefWith, useParameter } from '../app/location.ts';
import { SeverityIcon } from './states.tsx';

interface PageProps {
  readonly title: string;
  /** The pages above it. */
  readonly crumbs?: readonly (readonly [title: string, href: string])[];
  /** For a title that is a verdict: its icon. */
  readonly severity?: Severity;
  /** Beside the title. */
  readonly status?: ComponentChildren;
  readonly subtitle?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
}

export function Page({
  title,
  crumbs = [],
  severity,
  status,
  subtitle,
  actions,
  children,
}: PageProps): JSX.Element {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    document.title = `${title} – swarmd`;
  }, [title]);
  // A screen reader announces the new page.
  useEffect(() => {
    if (document.activeElement?.matches('input, textarea') !== true)
      heading.current?.focus({ preventScroll: true });
  }, []);
  return (
    <div class="page">
      <div class="page-head">
        <div class="page-title">
          {crumbs.length > 0 && (
            <nav class="crumbs" aria-label="Breadcrumbs">
              {crumbs.map(([text, link]) => (
                <a key={link} href={link}>
                  {text}
                </a>
              ))}
            </nav>
          )}
          <div class={severity === undefined ? 'row' : `row verdict is-${severity}`}>
            {severity !== undefined && <SeverityIcon severity={severity} />}
            <h1 ref={heading} tabIndex={-1}>
              {title}
            </h1>
            {status}
          </div>
          {subtitle !== undefined && <p class="soft">{subtitle}</p>}
        </div>
        {actions !== undefined && <div class="row">{actions}</div>}
      </div>
      {children}
    </div>
  );
}

interface CardProps {
  readonly title?: string;
  /** Controls beside the title. */
  readonly actions?: ComponentChildren;
  /** No padding, for a table or a list. */
  readonly flush?: boolean;
  readonly children: ComponentChildren;
}

export function Card({ title, actions, flush = false, children }: CardProps): JSX.Element {
  return (
    <section class="card">
      {(title !== undefined || actions !== undefined) && (
        <div class="card-head">
          {title !== undefined && <h2>{title}</h2>}
          {actions !== undefined && <div class="row">{actions}</div>}
        </div>
      )}
      <div class={flush ? undefined : 'card-body'}>{children}</div>
    </section>
  );
}

/** Tabs by their name in the address. A false one is left out, and only the open one is rendered. */
export function Tabs({
  tabs,
}: {
  readonly tabs: readonly (readonly [name: string, title: string, render: () => ComponentChildren] | false)[];
}): JSX.Element {
  const shown = tabs.filter((tab) => tab !== false);
  const [chosen] = useParameter('tab');
  const open = shown.find(([name]) => name === chosen) ?? shown[0];
  return (
    <>
      <nav class="tabs" aria-label="Sections">
        {shown.map((tab) => (
          <a key={tab[0]} href={hrefWith({ tab: tab[0] })} aria-current={tab === open ? 'page' : undefined}>
            {tab[1]}
          </a>
        ))}
      </nav>
      <div class="stack" key={open?.[0]}>
        {open?.[2]()}
      </div>
    </>
  );
}

export function Stats({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <div class="stats">{children}</div>;
}

interface StatProps {
  readonly label: string;
  readonly value: ComponentChildren;
  readonly detail?: ComponentChildren;
  readonly href?: string;
}

export function Stat({ label, value, detail, href }: StatProps): JSX.Element {
  const content = (
    <>
      <span class="soft">{label}</span>
      <strong>{value}</strong>
      {detail !== undefined && <span class="soft small">{detail}</span>}
    </>
  );
  return href === undefined ? (
    <div class="card stat">{content}</div>
  ) : (
    <a class="card stat" href={href}>
      {content}
    </a>
  );
}

export type Fact = readonly [label: string, value: ComponentChildren];

/** Labels with their values. Empty values are left out. */
export function Facts({ facts }: { readonly facts: readonly Fact[] }): JSX.Element {
  return (
    <dl class="facts">
      {facts
        .filter(([, value]) => value !== '' && value !== undefined && value !== null && value !== false)
        .map(([label, value]) => (
          <div>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}
