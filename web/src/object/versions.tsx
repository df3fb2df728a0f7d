import type { JSX } from "preact";
import { useState } from "preact/hooks";

import { queryOf } from "../api/answer";
import { type Api, messageOf } from "../api/api";
import { type ObjectHistory, objectParameters, type Version } from "../api/object";
import { Sign } from "../controls/sign";
import { Link } from "../navigation/link";
import type { Navigate, Route } from "../navigation/route";
import { formatDateTime, formatMoment } from "../text/moment";
import { comparisonOf, describeVersion, sentenceOf } from "./version";

/** The versions that are loaded, newest first. */
export interface LoadedVersions {
  all: Version[];
  /** Loads older ones, if there are any. */
  loadOlder: (() => void) | undefined;
  problem: string;
}

/** The versions in a response, and the older ones that the user has asked for. */
export function useVersions(api: Api, history: ObjectHistory): LoadedVersions {
  const [older, setOlder] = useState<{ versions: Version[]; hasMore: boolean }>();
  const [problem, setProblem] = useState("");
  const oldestIndex = history.Versions.at(-1)?.Index ?? 0;
  // `older` also has the versions before which it was loaded, since new ones push them out of the response.
  const isContinued = older?.versions.some(({ Index }) => Index === oldestIndex) ?? false;
  const all = [...history.Versions, ...(isContinued ? older!.versions.filter(({ Index }) => Index < oldestIndex) : [])];
  const load = async () => {
    const oldest = all.at(-1)!;
    const parameters = queryOf({ ...objectParameters(history.Object), until: oldest.Time, limit: "1" });
    try {
      const { body } = await api.getExact<ObjectHistory>("/v1/history/object", parameters);
      const found = body.Versions.filter(({ Index }) => Index < oldest.Index);
      setOlder({ versions: [...all, ...found], hasMore: body.MoreVersions && found.length > 0 });
      setProblem("");
    } catch (error) {
      setProblem(messageOf(error));
    }
  };
  const hasMore = isContinued ? older!.hasMore : history.MoreVersions;
  return { all, loadOlder: hasMore ? load : undefined, problem };
}

interface Props {
  versions: LoadedVersions;
  /** Index of the newer one of the compared versions. */
  compared: number | undefined;
  route: Route;
  navigate: Navigate;
}

/** The versions of an object, each with what it changed. */
export function Versions({ versions: { all, loadOlder, problem }, compared, route, navigate }: Props): JSX.Element {
  return (
    <section class="card versions" aria-label="Versions">
      <header>
        <h2>Versions</h2>
        {route.object.until !== "" && <span class="faint">until the end of the range</span>}
      </header>
      <ol>
        {all.map((version) => (
          <li key={`${version.Index}.${version.Id}`}>
            <Link
              to={{ ...route, object: { ...route.object, compare: comparisonOf(version) } }}
              navigate={navigate}
              aria-current={version.Index === compared ? "true" : undefined}
            >
              <span class="time" title={formatDateTime(version.Time)}>
                {formatMoment(version.Time, new Date())}
              </span>
              <span class="what">
                {version.Severity !== "info" && <Sign severity={version.Severity} />} {sentenceOf(version)}
              </span>
              {describeVersion(version) !== sentenceOf(version) && (
                <span class="fields">{describeVersion(version)}</span>
              )}
            </Link>
          </li>
        ))}
      </ol>
      {all.length === 0 && <p class="hint">The object has no version until then.</p>}
      {problem !== "" && <p class="notice">{problem}</p>}
      {loadOlder && (
        <button type="button" class="link" onClick={loadOlder}>
          Show older versions
        </button>
      )}
    </section>
  );
}
