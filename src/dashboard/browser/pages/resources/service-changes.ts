/** Repeats a read only for those changes of services that can alter its result. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ServiceSummary } from '../../../../model/summary/api.ts';
import { live } from '../../api/query.ts';

/** A number for the `versions` of a query. It changes with a service's `aspect`; null leaves a service out. */
export function useServiceChanges(aspect: (service: ServiceSummary) => string | number | null): number {
  const [count, setCount] = useState(0);
  const latest = useRef(aspect);
  latest.current = aspect;
  useEffect(() => {
    let before = live.value;
    const of = (service: ServiceSummary | undefined): unknown => (service ? latest.current(service) : null);
    return live.subscribe(() => {
      const [{ isLoaded, services: old }, { services }] = [before, live.value];
      before = live.value;
      if (!isLoaded || old === services) return;
      const differs = (id: string): boolean =>
        old.get(id) !== services.get(id) && of(old.get(id)) !== of(services.get(id));
      if (services.keys().some(differs) || old.keys().some(differs)) setCount((seen) => seen + 1);
    });
  }, []);
  return count;
}
