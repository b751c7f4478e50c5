<?xml version="1.0" encoding="utf-8"?>
{# An Atom feed (RFC 4287). Titles and summaries have the type "text", so readers show users' markup as it is. #}
{% from "parts.html" import name %}
{% filter xml_text %}
<feed xmlns="http://www.w3.org/2005/Atom">
  <id>{{ portal_url }}/feed.atom</id>
  <title>Zarathustra: new projects and champions</title>
  <link rel="self" href="{{ portal_url }}/feed.atom"/>
  <link href="{{ portal_url }}/"/>
  <updated>{{ news[0].at.isoformat() if news else "1970-01-01T00:00:00Z" }}</updated>
  {% for at, project, winner in news %}
  {% set url = "%s/projects/%d%s" % (portal_url, project.project_id, "/submissions/%d" % winner.index if winner else "") %}
  <entry>
    {# After a reorg, the same number can belong to another project or submission. #}
    <id>{{ url }}#{{ at.timestamp() | int }}</id>
    <link href="{{ url }}"/>
    <updated>{{ at.isoformat() }}</updated>
    {% set author = winner.contributor if winner else project.owner %}
    {% set author_name = relayers.get_name(author) %}
    <author><name>{{ "%s (%s)" % (author_name, author) if author_name else author }}</name></author>
    <category term="{{ type_of(project) }}"/>
    {% if winner %}
    {% set note = notes[project.project_id].get(winner.index) %}
    {% set metric = metric_of(project) %}
    <title type="text">New champion: {{ name(project) }}</title>
    <summary type="text">{{ "%s (%s)" % (author_name, author | short) if author_name else author | short }} improved the {{ metric.name }} from {{ metric.value_beside(winner.champion_score, winner.challenger_score) }} to {{ metric.value_beside(winner.challenger_score, winner.champion_score) }}{% if winner.reward | int %}, for a reward of {{ winner.reward | amount(project.token, project.unit) }}{% endif %}.{% if note %} The winner's note: {{ note.text | truncate(2000) }}{% endif %}</summary>
    {% else %}
    <title type="text">New {{ type_of(project) if project.competition else "project" }}: {{ name(project) }}</title>
    <summary type="text">{{ project | invite }} {{ project | summary | truncate(300) }}</summary>
    {% endif %}
  </entry>
  {% endfor %}
</feed>
{% endfilter %}
