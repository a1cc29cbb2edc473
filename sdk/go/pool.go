package rollcall

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	connectTimeout, tlsHandshakeTimeout = 2 * time.Second, 10 * time.Second
	idleConnectionsMax                  = 256
	// Node.js and uvicorn close an idle connection after 5 s, which fails a POST that is just
	// leaving.
	idleConnectionTimeout = 4 * time.Second
)

// A pool has the HTTP connections to one port of an instance, and translates URLs for it.
type pool struct {
	*http.Transport
	// base has a path that is empty, or has a leading slash and no trailing one.
	base url.URL
}

func newPool(transport *http.Transport, instance *Instance, portName string) *pool {
	p := &pool{transport, url.URL{Scheme: "http", Host: instance.getHostPort(portName)}}
	if slices.Contains([]string{"https", "grpcs", "wss", "tls"}, instance.Protocol) {
		p.base.Scheme = "https"
	}
	if base := strings.Trim(instance.BasePath, "/"); base != "" {
		p.base.Path = "/" + base
		if unescaped, err := url.PathUnescape(p.base.Path); err == nil {
			p.base.Path, p.base.RawPath = unescaped, p.base.Path
		}
	}
	return p
}

func (e *endpoint) closeIdleConnections() {
	for _, p := range e.pools.Range {
		p.(*pool).CloseIdleConnections()
	}
}

// Some servers accept backslashes, or strip parameters such as ";a=b", before they resolve a path.
var (
	dotSegment    = regexp.MustCompile(`(^|[/\\])\.\.([/\\;]|$)`)
	pathParameter = regexp.MustCompile(`;[^/]*`)
)

// resolve returns the URL of a request at the instance. It resolves ".." before it adds the base
// path, because other services may share the server under other base paths.
func (p *pool) resolve(requested *url.URL) *url.URL {
	u := *requested
	u.Scheme, u.Host = p.base.Scheme, p.base.Host
	if p.base.Path == "" {
		return &u
	}
	if strings.Contains(u.Path, "..") && dotSegment.MatchString(u.Path) {
		u.Path = path.Clean("/" + pathParameter.ReplaceAllString(strings.ReplaceAll(u.Path, `\`, "/"), ""))
	}
	u.Path, u.RawPath = p.base.Path+"/"+strings.TrimPrefix(u.Path, "/"),
		p.base.EscapedPath()+"/"+strings.TrimPrefix(u.EscapedPath(), "/")
	return &u
}

// rewriteLocation does what a reverse proxy does. A location below the base path becomes a path
// without a host, which stays valid for a gateway's client too. Any other becomes absolute.
func (p *pool) rewriteLocation(response *http.Response, sent *url.URL) {
	location := response.Header["Location"]
	if len(location) == 0 {
		return
	}
	target, err := sent.Parse(location[0])
	if err != nil {
		return
	}
	rest, isBelow := strings.CutPrefix(target.Path, p.base.Path)
	if isBelow && (rest == "" || rest[0] == '/') && target.Scheme == sent.Scheme && target.Host == sent.Host {
		target.RawPath = strings.TrimPrefix(target.EscapedPath(), p.base.EscapedPath())
		target.Scheme, target.Host, target.Path = "", "", cmp.Or(rest, "/")
	}
	location[0] = target.String()
	// A leading "//" would be parsed as a host.
	if strings.HasPrefix(location[0], "//") {
		location[0] = "/." + location[0]
	}
}
